package sql_test

import (
	"context"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/datadriven"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
	"github.com/anywriter/anywriter/sqltest/pgdiff"
)

func scriptAt(t *testing.T, path string) []pgdiff.Step {
	script, err := os.ReadFile(path)
	require.NoError(t, err)
	steps, err := pgdiff.Parse(string(script))
	require.NoError(t, err)
	return steps
}

// visits runs steps whose sessions are named role@database. Each change of the session is a new
// login, and a refused one is the outcome of its steps.
func visits(t *testing.T, steps []pgdiff.Step, addr string, dial pgconn.DialFunc) (all []pgdiff.Outcome) {
	for len(steps) > 0 {
		n := 1
		for n < len(steps) && steps[n].Session == steps[0].Session {
			n++
		}
		role, database, _ := strings.Cut(steps[0].Session, "@")
		cfg, err := pgconn.ParseConfig("postgres://" + role + "@" + addr + "/" + database + "?sslmode=disable")
		require.NoError(t, err)
		if dial != nil {
			cfg.DialFunc = dial
		}
		got, err := pgdiff.Run(t.Context(), func(ctx context.Context) (*pgconn.PgConn, error) {
			return pgconn.ConnectConfig(ctx, cfg)
		}, pgdiff.Simple, steps[:n])
		for err != nil && len(got) < n {
			require.NotEmpty(t, simbed.CodeOf(err), "%v", err)
			got = append(got, pgdiff.Outcome{Results: []pgdiff.Result{{SQLState: simbed.CodeOf(err)}}})
		}
		all, steps = append(all, got...), steps[n:]
	}
	return levelled(all)
}

// Scripts that go from database to database have PostgreSQL's answers.
func TestDatabaseScripts(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	datadriven.Walk(t, "testdata/databases", func(t *testing.T, path string) {
		steps, server := scriptAt(t, path), referee(t)
		want := visits(t, steps, server.Addr(), nil)
		synctest.Test(t, func(t *testing.T) {
			sim := simbed.Start(t, simnode.Config{InMemory: true, ServerVersion: refereeVersion})
			for _, d := range pgdiff.Compare(steps, want, visits(t, steps, sim.Node(1).Addr(), sim.Dial), pgdiff.Options{}) {
				t.Error(d)
			}
			simbed.EqualCaches(t, sim)
		})
	})
}

// contents prints the catalogs and the rows of a database.
const contents = `create function pg_temp.contents() returns setof text language plpgsql as $$
declare name text; columns text;
begin
	for name in select oid::regclass::text from pg_class where relkind in ('r', 'p', 'm') and relpersistence <> 't' and relispopulated
		and (oid >= 16384 or relname in ('pg_attribute', 'pg_constraint', 'pg_index', 'pg_trigger', 'pg_enum', 'pg_policy', 'pg_namespace', 'pg_extension'))
		order by 1
	loop
		-- The columns are listed, because a partition with its own order of columns has no whole row.
		select string_agg(quote_ident(attname), ', ' order by attnum) into columns
			from pg_attribute where attrelid = name::regclass and attnum > 0 and not attisdropped;
		return query execute format('select %L || r from (select row(%s)::text r from %s) t where r !~ ''pg_temp'' ', name, columns, name);
	end loop;
end $$;
select string_agg(c, e'\n') from pg_temp.contents() c`

// Whatever the session scripts leave behind, a copy has it too, on another node.
func TestCopiesOfTheSessionScripts(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	datadriven.Walk(t, "testdata/sessions", func(t *testing.T, path string) {
		synctest.Test(t, func(t *testing.T) {
			sim := simbed.Start(t, simnode.Config{InMemory: true, ServerVersion: refereeVersion})
			_, err := pgdiff.Run(t.Context(), func(context.Context) (*pgconn.PgConn, error) {
				return simbed.Connect(t, sim, 1).PgConn(), nil
			}, pgdiff.Simple, scriptAt(t, path))
			require.NoError(t, err)
			original := simbed.Connect(t, sim, 2)
			simbed.Exec(t, original, "create database copy template postgres")
			const quiet = "set session_replication_role = replica;" // no event triggers
			assert.Equal(t, simbed.Value(t, original, quiet+contents), simbed.Value(t, into(t, sim, 3, "copy"), quiet+contents))
			simbed.EqualCaches(t, sim)
		})
	})
}
