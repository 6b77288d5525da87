package simtest_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/simtest"
)

const stamped = "create table stamp as select gen_random_uuid()::text as id"

// stampOf tells one build of a schema from another.
func stampOf(t *testing.T, schema *simtest.Schema) (id string) {
	t.Helper()
	require.NoError(t, simtest.New(t, schema).Pool().QueryRow(t.Context(), "select id from stamp").Scan(&id))
	return id
}

func execOn(ctx context.Context, dsn, sql string) error {
	conn, err := pgx.Connect(ctx, dsn)
	if err != nil {
		return err
	}
	_, err = conn.Exec(ctx, sql)
	return errors.Join(err, conn.Close(ctx))
}

func TestEqualFilesAreBuiltOnce(t *testing.T) {
	dir := t.TempDir()
	files := func(text string) *simtest.Schema {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "1.sql"), []byte(text), 0o600))
		sub, err := fs.Sub(os.DirFS(filepath.Dir(dir)), filepath.Base(dir))
		require.NoError(t, err)
		return simtest.Files(sub, "*.sql")
	}
	first := stampOf(t, files(stamped))
	require.Equal(t, first, stampOf(t, files(stamped)))
	require.Equal(t, first, stampOf(t, sqlText(stamped)))
	require.NotEqual(t, first, stampOf(t, files(stamped+";")))
}

func TestAFunctionIsBuiltOnce(t *testing.T) {
	plain := func() *simtest.Schema {
		return simtest.Migrate(func(ctx context.Context, dsn string) error { return execOn(ctx, dsn, stamped) })
	}
	var stamps []string
	for _, text := range []string{"a", "b"} {
		stamps = append(stamps, stampOf(t, plain()))
		require.Equal(t, text, stampOf(t, simtest.Migrate(func(ctx context.Context, dsn string) error {
			return execOn(ctx, dsn, "create table stamp as select '"+text+"' as id")
		})), "closures differ in what they have captured")
	}
	require.Equal(t, stamps[0], stamps[1])
}

func TestASchemaIsBuiltInRealTimeForBubbles(t *testing.T) {
	var builds, year atomic.Int64
	schema := simtest.Migrate(func(ctx context.Context, dsn string) error {
		builds.Add(1)
		year.Store(int64(time.Now().Year()))
		return execOn(ctx, dsn, "select pg_sleep(0.02); "+stamped)
	})
	t.Cleanup(func() {
		require.EqualValues(t, 1, builds.Load())
		require.Greater(t, year.Load(), int64(2000))
	})
	for i := range 4 {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { require.NotEmpty(t, stampOf(t, schema)) })
		})
	}
}

func TestABrokenSchemaFailsEachTest(t *testing.T) {
	for want, schema := range map[string]*simtest.Schema{
		`db/2.sql:3: type "nothing" does not exist (SQLSTATE 42704)`: simtest.Files(fstest.MapFS{
			"db/1.sql": {Data: []byte("create table a(n int)")}, "db/2.sql": {Data: []byte("select 1;\ncreate table b(\nn nothing)")},
		}, "db"),
		`no SQL file matches "x"`: simtest.Files(fstest.MapFS{}, "x"),
		"files is nil":            simtest.Files(nil),
		"Migrate is nil":          simtest.Migrate(nil),
		"SQLSTATE 42P01":          simtest.Migrate(func(ctx context.Context, dsn string) error { return execOn(ctx, dsn, "table x") }),
		"panic: boom":             simtest.Migrate(func(context.Context, string) error { panic("boom") }),
		"has ended the goroutine": simtest.Migrate(func(context.Context, string) error { runtime.Goexit(); return nil }),
	} {
		for range 2 {
			test := runInner(t, func(t testing.TB) { simtest.New(t, schema) })
			require.True(t, test.failed, want)
			require.Contains(t, test.log.String(), want)
		}
	}
}

func TestAFailedTestLogsHowTheFilesWereRead(t *testing.T) {
	fsys := fstest.MapFS{"1_a.sql": {Data: []byte("create table a(n int); lock table a")}, "seed.sql": {Data: []byte("not SQL")}}
	schema := simtest.Migrations("sqlx", fsys)
	passed := runInner(t, func(t testing.TB) { simtest.New(t, schema) })
	require.Empty(t, passed.log.String())
	failed := runInner(t, func(t testing.TB) { simtest.New(t, schema); t.Error("wrong") })
	require.Contains(t, failed.log.String(), "simtest: schema: sqlx, 1 file applied, 1 skipped (seed.sql)\n")
}

func TestSchemasOfSingleTestsAreNotKept(t *testing.T) {
	text := stamped + " -- " + rand.Text()
	first := stampOf(t, sqlText(text))
	for i := range 32 {
		simtest.Migrate(func(context.Context, string) error { return fmt.Errorf("never built: %d", i) })
	}
	require.NotEqual(t, first, stampOf(t, sqlText(text)))
}

func TestMigratingAgainIsExplainedOnce(t *testing.T) {
	const versions = "create table if not exists goose_db_version (id int)"
	schema := simtest.Files(fstest.MapFS{"1_a.sql": {Data: []byte("-- +goose Up\ncreate table a(n int);")}})
	notes := func(test func(t testing.TB)) int {
		return strings.Count(runInner(t, test).log.String(), "the table of versions of goose")
	}
	require.Equal(t, 1, notes(func(inner testing.TB) {
		require.NoError(t, execOn(t.Context(), simtest.New(inner, schema).DSN(), versions+";"+versions))
	}))
	require.Equal(t, 1, notes(func(inner testing.TB) {
		simtest.Explore(inner, schema, func(ctx context.Context, c *simtest.Copy) (any, error) { return nil, execOn(ctx, c.DSN(), versions) })
	}))
	require.Zero(t, notes(func(inner testing.TB) {
		dsn := simtest.New(inner, schema, simtest.OnPostgres("")).DSN()
		require.NoError(t, execOn(t.Context(), dsn, "create database empty"))
		require.NoError(t, execOn(t.Context(), strings.Replace(dsn, "/postgres?", "/empty?", 1), versions))
	}))
}

func TestExploreResetsTablesThatRefusePlainCommands(t *testing.T) {
	schema := sqlText(`create table events (n int); insert into events values (0); create publication sent for all tables;
		create table parted (k int primary key, v text) partition by list (k); create table rest (v text, k int primary key);
		alter table parted attach partition rest default; insert into parted values (1, 'old')`)
	simtest.Explorer{Schema: schema, Budget: explore.Budget{Runs: 8}}.Run(t, func(ctx context.Context, c *simtest.Copy) (any, error) {
		return nil, execOn(ctx, c.DSN(), `with changed as (update parted set v = 'new' where v = 'old' returning k) insert into events table changed`)
	})
}

func TestAPassingTestLogsACaughtMissingFeatureOnce(t *testing.T) {
	const (
		function = `create table docs (title text); create function title(body xml) returns text language plpgsql as
			$$ begin create extension postgis; return 'some'; exception when others then return null; end $$;`
		call = "insert into docs values (title('<a/>'));"
	)
	migrate := simtest.Migrate(func(ctx context.Context, dsn string) error { return execOn(ctx, dsn, function+call) })
	for name, test := range map[string]struct {
		schema *simtest.Schema
		sql    string
		want   int
	}{
		"in the test":    {sqlText(function), "select title('<a/>'), count(*) from docs; select title('<b/>')", 1},
		"in the files":   {sqlText(function + call), "table docs", 1},
		"in both":        {sqlText(function + call), "select title('<a/>'), count(*) from docs", 1},
		"in Migrate":     {migrate, "table docs", 1},
		"without a call": {sqlText(function), "table docs", 0},
	} {
		for how, run := range map[string]func(testing.TB){
			"New": func(inner testing.TB) {
				require.NoError(t, execOn(t.Context(), simtest.New(inner, test.schema).DSN(), test.sql))
			},
			"Explore": func(inner testing.TB) {
				simtest.Explorer{Schema: test.schema, Budget: explore.Budget{Runs: 8}}.Run(inner, func(ctx context.Context, c *simtest.Copy) (any, error) {
					return nil, execOn(ctx, c.DSN(), test.sql)
				})
			},
		} {
			passed := runInner(t, run)
			require.False(t, passed.failed, passed.log.String())
			assert.Equal(t, test.want, strings.Count(passed.log.String(), `extension "postgis"`), "%s, %s: %s", name, how, &passed.log)
		}
	}
}

func TestAPassingTestLogsThatTheToolWouldRefuseAFile(t *testing.T) {
	for _, sql := range []string{"alter type e add value 'b'; select 'b'::e", "create table t (n int); create index concurrently on t (n)"} {
		for range 2 { // the second schema shares the build of the first
			schema := simtest.Files(fstest.MapFS{
				"1_a.sql": {Data: []byte("-- migrate:up\ncreate type e as enum ('a')")},
				"2_b.sql": {Data: []byte("-- migrate:up transaction:false\n" + sql)},
			})
			passed := runInner(t, func(t testing.TB) { simtest.New(t, schema) })
			require.False(t, passed.failed)
			assert.Equal(t, 1, strings.Count(passed.log.String(), "dbmate would refuse the file"), sql)
		}
	}
}
