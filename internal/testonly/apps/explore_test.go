package apps_test

import (
	"context"
	"database/sql"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/simtest"
)

// deployTwice explores two copies of a program that both find the second migration pending.
func (m tool) deployTwice(t *testing.T, runs int) *report.Report {
	deploy := func(ctx context.Context, c *simtest.Copy) (any, error) {
		return nil, m.apply(ctx, c.DSN(), prices(2, m.suffix, m.up))
	}
	r := simtest.Explorer{Schema: m.schema(1), Budget: explore.Budget{Runs: runs}}.Report(t, deploy, deploy)
	t.Log(r)
	return r
}

func TestExploreGooseWithoutLock(t *testing.T) {
	found := unlockedGoose.deployTwice(t, 100).Finding
	require.NotNil(t, found)
	require.Zero(t, found.Faults)
	require.Contains(t, found.Rows, report.Row{Table: "prices", Extra: true, Text: "id=1 cents=50000"})
}

func TestExploreLockedMigrations(t *testing.T) {
	for _, m := range lockingTools {
		t.Run(m.name, func(t *testing.T) {
			runs := longtest.Count(t, 300, 1200, 1200)
			if m.name == "goose" { // each poll for its lock takes a second
				longtest.SkipBelow(t, longtest.Full)
				runs = 40
			}
			r := m.deployTwice(t, runs)
			require.Nil(t, r.Finding)
			require.Positive(t, r.Orders)
			require.Positive(t, r.Faults)
		})
	}
}

const (
	accountsSchema = "create table accounts (id int primary key, balance int not null); insert into accounts values (1, 100)"
	withdraw       = "update accounts set balance = balance - 10 where id = 1"
)

// TestExploreOneWrite explores a single autocommit write. After an ordinary close, lib/pq reports a
// bad connection, and database/sql sends the write again. The other drivers return an error.
func TestExploreOneWrite(t *testing.T) {
	explorer := simtest.Explorer{Schema: simtest.Files(fstest.MapFS{"schema.sql": {Data: []byte(accountsSchema)}}, "schema.sql")}
	for _, write := range []struct {
		name, sql string
		args      []any
	}{
		{"no arguments", withdraw, nil},
		{"arguments", "update accounts set balance = balance - $1 where id = 1", []any{10}},
	} {
		withDriver := func(name string) simtest.Func {
			return func(_ context.Context, c *simtest.Copy) (any, error) {
				db, err := sql.Open(name, c.DSN())
				if err != nil {
					return nil, err
				}
				defer db.Close()
				_, err = db.Exec(write.sql, write.args...)
				return nil, err
			}
		}
		t.Run(write.name+"/pq", func(t *testing.T) {
			r := explorer.Report(t, withDriver("postgres"))
			t.Log(r)
			require.NotNil(t, r.Finding)
			require.Equal(t, report.WrittenTwice, r.Finding.Kind)
			require.Equal(t, 1, r.Finding.Faults)
			require.Contains(t, r.String(), "balance=80")
		})
		for name, program := range map[string]simtest.Func{
			"pgx stdlib": withDriver("pgx"),
			"pgxpool": func(ctx context.Context, c *simtest.Copy) (any, error) {
				_, err := c.Pool().Exec(ctx, write.sql, write.args...)
				return nil, err
			},
			"anywriter": func(ctx context.Context, c *simtest.Copy) (any, error) {
				_, err := c.SQL().ExecContext(ctx, write.sql, write.args...)
				return nil, err
			},
		} {
			t.Run(write.name+"/"+name, func(t *testing.T) {
				r := explorer.Report(t, program)
				t.Log(r)
				require.Nil(t, r.Finding)
				require.Equal(t, report.Complete, r.End)
				require.Positive(t, r.Faults)
			})
		}
	}
}
