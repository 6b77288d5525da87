package apps_test

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"
	"github.com/stretchr/testify/require"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/pgdialect"
	"github.com/uptrace/bun/migrate"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
)

// sqlx has no migrations of its own: the schema is one text that may run again.
func TestSqlxOnCluster(t *testing.T) {
	onCluster(t, func(_ *testing.T, db *sql.DB) app {
		x := sqlx.NewDb(db, "pgx") // a name for which sqlx knows the placeholders
		return app{
			migrate: func(ctx context.Context, db *sql.DB) error {
				_, err := db.ExecContext(ctx, `
					create table if not exists entries (id bigserial primary key, number int not null);
					create index if not exists entries_by_number on entries (number);
				`)
				return err
			},
			insert: func(ctx context.Context, number int) error {
				tx, err := x.BeginTxx(ctx, nil)
				if err != nil {
					return err
				}
				defer tx.Rollback()
				row := struct{ Number int }{number}
				if _, err := tx.NamedExecContext(ctx, "insert into entries (number) values (:number)", row); err != nil {
					return err
				}
				return tx.Commit()
			},
			numbers: func(ctx context.Context) (out []int, err error) {
				err = x.SelectContext(ctx, &out, "select number from entries order by id")
				return out, err
			},
		}
	})
}

func TestBunOnCluster(t *testing.T) {
	type Entry struct {
		ID        int64     `bun:",pk,autoincrement"`
		Number    int       `bun:",notnull"`
		Tags      []string  `bun:",array"`
		CreatedAt time.Time `bun:",nullzero,notnull,default:current_timestamp"`
	}
	onCluster(t, func(t *testing.T, db *sql.DB) app {
		b := bun.NewDB(db, pgdialect.New())
		migrations := migrate.NewMigrations()
		require.NoError(t, migrations.Discover(entries(".up.sql", "", "")))
		return app{
			migrate: func(ctx context.Context, db *sql.DB) error {
				m := migrate.NewMigrator(bun.NewDB(db, pgdialect.New()), migrations)
				if err := m.Init(ctx); err != nil {
					return err
				}
				_, err := m.Migrate(ctx)
				return err
			},
			insert: func(ctx context.Context, number int) error {
				return b.RunInTx(ctx, nil, func(ctx context.Context, tx bun.Tx) error {
					_, err := tx.NewInsert().Model(&Entry{Number: number, Tags: []string{"a", `b"c`}}).Exec(ctx)
					return err
				})
			},
			numbers: func(ctx context.Context) (out []int, err error) {
				err = b.NewSelect().Model((*Entry)(nil)).Column("number").Where("? = any(tags)", `b"c`).Order("id").Scan(ctx, &out)
				return out, err
			},
		}
	})
}

// GORM compares its models with the catalog.
func TestGORMOnCluster(t *testing.T) {
	type Kind struct {
		ID   uint
		Name string `gorm:"size:20;uniqueIndex;not null"`
	}
	type Entry struct {
		gorm.Model
		Number int     `gorm:"index;not null;check:entries_number,number >= 0"`
		Price  float64 `gorm:"type:numeric(10,2);default:1.5"`
		Note   *string `gorm:"comment:of the user"`
		KindID uint
		Kind   Kind
	}
	open := func(db *sql.DB) (*gorm.DB, error) {
		return gorm.Open(postgres.New(postgres.Config{Conn: db}), &gorm.Config{Logger: logger.Discard})
	}
	onCluster(t, func(t *testing.T, db *sql.DB) app {
		g, err := open(db)
		require.NoError(t, err)
		return app{
			migrate: func(ctx context.Context, db *sql.DB) error {
				g, err := open(db)
				if err != nil {
					return err
				}
				if err := g.WithContext(ctx).AutoMigrate(&Kind{}, &Entry{}); err != nil {
					return err
				}
				return g.WithContext(ctx).FirstOrCreate(&Kind{}, Kind{Name: "plain"}).Error
			},
			insert: func(ctx context.Context, number int) error {
				return g.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
					var kind Kind
					if err := tx.First(&kind, "name = ?", "plain").Error; err != nil {
						return err
					}
					return tx.Create(&Entry{Number: number, Kind: kind}).Error
				})
			},
			numbers: func(ctx context.Context) (out []int, err error) {
				var found []Entry
				err = g.WithContext(ctx).Joins("Kind").Order("entries.id").Find(&found, "price = ?", 1.5).Error
				for _, e := range found {
					out = append(out, e.Number)
				}
				return out, err
			},
		}
	})
}
