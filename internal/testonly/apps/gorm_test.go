package apps_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"github.com/anywriter/anywriter/driver"
)

type customer struct {
	ID     uint
	Email  string `gorm:"uniqueIndex"`
	Age    int    `gorm:"check:age_is_positive,age > 0"`
	Orders []order
}

type order struct {
	ID         uint
	CustomerID uint
	What       string
}

func gormOn(t *testing.T, db *sql.DB) *gorm.DB {
	g, err := gorm.Open(postgres.New(postgres.Config{Conn: db}), &gorm.Config{TranslateError: true, Logger: logger.Discard})
	require.NoError(t, err)
	return g
}

func openGORM(t *testing.T) *gorm.DB {
	g := gormOn(t, open(t))
	require.NoError(t, g.AutoMigrate(&customer{}, &order{}))
	return g
}

func TestGORM(t *testing.T) {
	g := openGORM(t)
	require.NoError(t, g.AutoMigrate(&customer{}, &order{}), "nothing is left to migrate")
	require.NoError(t, g.Create(&customer{Email: "a", Age: 1, Orders: []order{{What: "x"}, {What: "y"}}}).Error)
	var found customer
	require.NoError(t, g.Preload("Orders").First(&found, "email = ?", "a").Error)
	require.Len(t, found.Orders, 2)
}

// openInZone is the recipe of docs/guides/migrating.md for a data source name with TimeZone.
func openInZone(dsn string) (*sql.DB, error) {
	config, err := driver.ParseConfig(dsn) // with TimeZone=Asia/Shanghai
	if err != nil {
		return nil, err
	}
	zone, err := time.LoadLocation("Asia/Shanghai")
	if err != nil {
		return nil, err
	}
	config.AfterConnect = func(_ context.Context, conn *pgx.Conn) error {
		codec := &pgtype.TimestampCodec{ScanLocation: zone}
		conn.TypeMap().RegisterType(&pgtype.Type{Name: "timestamp", OID: pgtype.TimestampOID, Codec: codec})
		return nil
	}
	db := sql.OpenDB(driver.NewConnector(config))
	return db, nil
}

type event struct {
	ID      uint
	Local   time.Time
	Nilable sql.NullTime
	Stamped time.Time `gorm:"default:(-)"` // the server fills it, in the session's zone
	Zoned   time.Time
}

func (e event) instants() []time.Time {
	return []time.Time{e.Local.UTC(), e.Nilable.Time.UTC(), e.Stamped.UTC(), e.Zoned.UTC()}
}

// GORM reads timestamp columns in the zone of the data source name, but only if it opens the DB itself.
func TestGORMWithTimeZone(t *testing.T) {
	url := start(t)
	server, err := pgx.ParseConfig(url)
	require.NoError(t, err)
	keywords := fmt.Sprintf("host=%s port=%d user=%s dbname=%s sslmode=disable", server.Host, server.Port, server.User, server.Database)
	noon := time.Date(2024, 3, 1, 12, 0, 0, 0, time.FixedZone("Shanghai", 8*60*60))
	for _, dsn := range []string{
		keywords + " TimeZone=Asia/Shanghai",
		url + "&TimeZone=Asia/Shanghai",
		url + "&timezone=Asia/Shanghai&default_query_exec_mode=simple_protocol",
	} {
		own, err := gorm.Open(postgres.Open(dsn), &gorm.Config{Logger: logger.Discard})
		require.NoError(t, err)
		ownDB, err := own.DB()
		require.NoError(t, err)
		defer ownDB.Close()
		require.NoError(t, own.Exec(`create table if not exists events (id serial primary key, local timestamp, nilable timestamp,
			stamped timestamp default '2024-03-01 04:00+00'::timestamptz, zoned timestamptz)`).Error)

		db, err := openInZone(dsn)
		require.NoError(t, err)
		defer db.Close()
		moved := gormOn(t, db)
		roundTrip := func(writer, reader *gorm.DB) []time.Time {
			written := event{Local: noon, Nilable: sql.NullTime{Time: noon, Valid: true}, Zoned: noon}
			require.NoError(t, writer.Create(&written).Error)
			require.NoError(t, moved.Exec("set lock_timeout = 1000").Error) // the zone must outlast a reset
			var read event
			require.NoError(t, reader.First(&read, "id = ? and local = ?", written.ID, noon).Error)
			return slices.Concat(written.instants(), read.instants())
		}
		want := roundTrip(own, own)
		require.Equal(t, want, roundTrip(own, moved), dsn)
		require.Equal(t, want, roundTrip(moved, own), dsn)
		require.Equal(t, want, roundTrip(moved, moved), dsn)

		require.ErrorContains(t, gormByName(t, dsn).First(&event{}).Error, needsHook, dsn)
	}
}

// needsHook is part of the error for a timestamp that GORM would read in the wrong zone.
const needsHook = "pgtype.TimestampCodec in Config.AfterConnect"

func gormByName(t *testing.T, dsn string) *gorm.DB {
	db, err := sql.Open("anywriter", dsn)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return gormOn(t, db)
}

// hookedVisit reads a timestamp in its hook, through GORM or through database/sql.
type hookedVisit struct {
	ID       uint
	usesGORM bool
}

func (v *hookedVisit) AfterFind(tx *gorm.DB) error {
	const query = "select local from visits where id = 2"
	if v.usesGORM {
		return tx.Raw(query).Scan(new(time.Time)).Error
	}
	return tx.Statement.ConnPool.QueryRowContext(tx.Statement.Context, query).Scan(new(time.Time))
}

func TestGORMReadsNoTimestampInTheWrongZone(t *testing.T) {
	type visit struct {
		ID    uint
		Local *time.Time `gorm:"type:timestamp"`
		Zoned time.Time
	}
	url, ctx, noon := start(t), t.Context(), time.Date(2024, 3, 1, 12, 0, 0, 0, time.UTC)
	zoned := url + "&TimeZone=Asia/Shanghai"
	g := gormByName(t, zoned)
	require.NoError(t, g.AutoMigrate(&visit{}))
	require.NoError(t, g.Create([]visit{{ID: 1, Zoned: noon}, {ID: 2, Local: &noon, Zoned: noon}}).Error)

	errorOf := func(rows *sql.Rows, err error) error {
		if err == nil {
			return rows.Close()
		}
		return err
	}
	for name, err := range map[string]error{
		"Find":         g.Order("id").Find(&[]visit{}).Error,
		"Scan":         g.Raw("select * from visits order by id").Scan(&[]visit{}).Error,
		"Row":          g.Raw("select local from visits where id = 2").Row().Scan(new(time.Time)),
		"Rows":         errorOf(g.Model(&visit{}).Rows()),
		"generic Rows": errorOf(gorm.G[visit](g).Where("true").Rows(ctx)),
		"in a hook":    g.Table("visits").First(&hookedVisit{usesGORM: true}).Error,
	} {
		assert.ErrorContains(t, err, needsHook, name)
	}

	require.NoError(t, g.AutoMigrate(&visit{}), "it only describes the rows")
	var read visit
	require.NoError(t, g.First(&read, 1).Error, "NULL and timestamptz")
	require.True(t, noon.Equal(read.Zoned))
	require.NoError(t, g.Raw("select * from visits where id = 1").Scan(&read).Error)
	require.NoError(t, g.Transaction(func(tx *gorm.DB) error {
		return tx.Statement.ConnPool.QueryRowContext(ctx, "select local from visits where id = 2").Scan(new(time.Time))
	}), "the program's own query")
	assert.NoError(t, g.Table("visits").First(&hookedVisit{}).Error, "the program's own query in a model's hook")

	config, err := driver.ParseConfig(zoned)
	require.NoError(t, err)
	config.AfterConnect = func(_ context.Context, conn *pgx.Conn) error {
		conn.TypeMap().RegisterType(&pgtype.Type{Name: "timestamp", OID: pgtype.TimestampOID, Codec: &pgtype.TimestampCodec{ScanLocation: time.UTC}})
		return nil
	}
	hooked := sql.OpenDB(driver.NewConnector(config))
	defer hooked.Close()
	t.Setenv("PGTZ", "Asia/Shanghai")
	for name, g := range map[string]*gorm.DB{
		"a hook":      gormOn(t, hooked),
		"PGTZ":        gormByName(t, url),
		"UTC":         gormByName(t, url+"&TimeZone=UTC"),
		"an alias":    gormByName(t, url+"&timezone=Etc/Universal&application_name=a"),
		"it, escaped": gormByName(t, url+"&timezone=Etc%2FGMT"),
	} {
		var read visit
		require.NoError(t, g.First(&read, 2).Error, name)
		require.Equal(t, noon, *read.Local, name)
	}
}

// GORM's own errors come out of its translation, whatever this driver puts around
// the server's.
func TestGORMTranslatesErrors(t *testing.T) {
	g := openGORM(t)
	require.NoError(t, g.Create(&customer{Email: "a", Age: 1}).Error)
	require.ErrorIs(t, g.Create(&customer{Email: "a", Age: 1}).Error, gorm.ErrDuplicatedKey)
	require.ErrorIs(t, g.Create(&customer{Email: "b", Age: -1}).Error, gorm.ErrCheckConstraintViolated)
	require.ErrorIs(t, g.Create(&order{CustomerID: 99}).Error, gorm.ErrForeignKeyViolated)
	err := g.Transaction(func(tx *gorm.DB) error { return tx.Create(&customer{Email: "a", Age: 1}).Error })
	require.ErrorIs(t, err, gorm.ErrDuplicatedKey)
}

// Retry commits a transaction of GORM's, as docs/guides/migrating.md shows.
func TestGORMCommitInRetry(t *testing.T) {
	g, ctx := openGORM(t), t.Context()
	err := driver.Retry(ctx, nil, func(ctx context.Context) error {
		return g.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
			return tx.Create(&customer{Email: "ada@example.com", Age: 36}).Error
		})
	})
	require.NoError(t, err)
	var count int64
	require.NoError(t, g.Model(&customer{}).Count(&count).Error)
	require.EqualValues(t, 1, count)
}

// A transaction of GORM's is tried again as a whole by Retry.
func TestGORMRetry(t *testing.T) {
	g := openGORM(t)
	failed := errors.New("once")
	runs := 0
	err := driver.Retry(t.Context(), nil, func(ctx context.Context) error {
		runs++
		return g.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
			if err := tx.Create(&customer{Email: "a", Age: 1}).Error; err != nil {
				return err
			}
			return failed
		})
	})
	require.ErrorIs(t, err, failed)
	require.Equal(t, 1, runs, "an error of the application's isn't tried again")
}
