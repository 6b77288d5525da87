package apps_test

import (
	"context"
	"database/sql"
	"errors"
	"io/fs"
	"testing"
	"testing/fstest"

	"github.com/golang-migrate/migrate/v4"
	"github.com/golang-migrate/migrate/v4/database/pgx/v5"
	"github.com/golang-migrate/migrate/v4/source/iofs"
	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/lock"
	"github.com/stretchr/testify/require"
)

// entries returns a folder with migrations as applications write them: tables, data, a
// change of what is there, and an index that can't be made in a transaction.
func entries(suffix, up, alone string) fs.FS {
	return fstest.MapFS{
		"1_entries" + suffix: {Data: []byte(up + `
create table kinds (id serial primary key, name varchar(20) not null unique);
insert into kinds (name) values ('plain'), ('semi;colon');
create table entries (
	id bigserial primary key,
	kind_id int not null default 1 references kinds (id) on delete cascade,
	tags text[] not null default '{}',
	created_at timestamptz not null default now()
);`)},
		"2_number" + suffix: {Data: []byte(up + `
alter table entries add column number int;
update entries set number = 0 where number is null;
alter table entries alter column number set not null, add constraint entries_number check (number >= 0);`)},
		"3_index" + suffix: {Data: []byte(alone + up + "create index concurrently if not exists entries_by_number on entries (number);")},
	}
}

// queries is the code that sqlc generates.
type queries struct{ db dbtx }

type dbtx interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	PrepareContext(ctx context.Context, query string) (*sql.Stmt, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

func (q *queries) withTx(tx *sql.Tx) *queries { return &queries{db: tx} }

const createEntry = `-- name: CreateEntry :one
INSERT INTO entries (number) VALUES ($1)
RETURNING id, number
`

type entry struct {
	ID     int64
	Number int32
}

func (q *queries) createEntry(ctx context.Context, number int32) (entry, error) {
	row := q.db.QueryRowContext(ctx, createEntry, number)
	var i entry
	err := row.Scan(&i.ID, &i.Number)
	return i, err
}

const listEntries = `-- name: ListEntries :many
SELECT e.id, e.number FROM entries e JOIN kinds k ON k.id = e.kind_id
WHERE k.name = $1
ORDER BY e.id
`

func (q *queries) listEntries(ctx context.Context, name string) ([]entry, error) {
	rows, err := q.db.QueryContext(ctx, listEntries, name)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var items []entry
	for rows.Next() {
		var i entry
		if err := rows.Scan(&i.ID, &i.Number); err != nil {
			return nil, err
		}
		items = append(items, i)
	}
	if err := rows.Close(); err != nil {
		return nil, err
	}
	if err := rows.Err(); err != nil {
		return nil, err
	}
	return items, nil
}

// generated returns an application with sqlc's code, whose schema is migrate's.
func generated(db *sql.DB, migrate func(ctx context.Context, db *sql.DB) error) app {
	q := &queries{db: db}
	return app{
		migrate: migrate,
		insert: func(ctx context.Context, number int) error {
			tx, err := db.BeginTx(ctx, nil)
			if err != nil {
				return err
			}
			defer tx.Rollback()
			if _, err := q.withTx(tx).createEntry(ctx, int32(number)); err != nil {
				return err
			}
			return tx.Commit()
		},
		numbers: func(ctx context.Context) ([]int, error) {
			items, err := q.listEntries(ctx, "plain")
			var out []int
			for _, i := range items {
				out = append(out, int(i.Number))
			}
			return out, err
		},
	}
}

func TestGooseOnCluster(t *testing.T) {
	onCluster(t, func(t *testing.T, db *sql.DB) app {
		locker, err := lock.NewPostgresSessionLocker()
		require.NoError(t, err)
		return generated(db, func(ctx context.Context, db *sql.DB) error {
			provider, err := goose.NewProvider(goose.DialectPostgres, db, entries(".sql", "-- +goose Up\n", "-- +goose NO TRANSACTION\n"), goose.WithSessionLocker(locker))
			if err != nil {
				return err
			}
			_, err = provider.Up(ctx)
			return err
		})
	})
}

func TestMigrateOnCluster(t *testing.T) {
	onCluster(t, func(_ *testing.T, db *sql.DB) app {
		return generated(db, func(_ context.Context, db *sql.DB) error {
			source, err := iofs.New(entries(".up.sql", "", ""), ".")
			if err != nil {
				return err
			}
			target, err := pgx.WithInstance(db, &pgx.Config{})
			if err != nil {
				return err
			}
			m, err := migrate.NewWithInstance("iofs", source, "anywriter", target)
			if err != nil {
				return err
			}
			if err = m.Up(); errors.Is(err, migrate.ErrNoChange) {
				err = nil
			}
			ofSource, ofTarget := m.Close()
			return errors.Join(err, ofSource, ofTarget)
		})
	})
}
