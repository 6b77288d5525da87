package sql_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simtest"
)

func TestTemporaryTablesAreTheSessions(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		sim, a, b, c := simtest.Trio(t, simnode.Config{InMemory: true})
		left := func(want string) {
			t.Helper()
			require.Equal(t, want, simtest.Value(t, c, "select count(*) from pg_namespace where nspname like 'pg\\_temp\\_%'"))
		}
		simtest.Exec(t, c, "create table t (v text)")
		simtest.Exec(t, c, "insert into t values ('lasting')")
		simtest.Exec(t, a, "create temp table t (v text)")
		simtest.Exec(t, a, "insert into t values ('a')")
		require.Equal(t, "lasting", simtest.Value(t, b, "select v from t"))
		simtest.Exec(t, b, "create temp table t (v text) on commit delete rows")
		simtest.Exec(t, b, "begin")
		simtest.Exec(t, b, "insert into t values ('b')")
		require.Equal(t, "b", simtest.Value(t, b, "select v from t"))
		require.Equal(t, "a", simtest.Value(t, a, "select v from t"))
		simtest.Exec(t, b, "commit")
		require.Equal(t, "0", simtest.Value(t, b, "select count(*) from t"))
		require.Equal(t, "lasting", simtest.Value(t, c, "select v from t"))
		left("2")

		require.NoError(t, a.Close(context.Background()))
		synctest.Wait()
		left("1")
		simtest.Exec(t, b, "discard all")
		left("0")
		require.Equal(t, "lasting", simtest.Value(t, b, "select v from t"))

		// A session's end drops its tables even if a transaction was open and had failed.
		d := simtest.Connect(t, sim, 1)
		simtest.Exec(t, d, "create temp table t (v text)")
		simtest.Exec(t, d, "begin")
		_, err := d.Exec(t.Context(), "select 1/0")
		require.Error(t, err)
		left("1")
		require.NoError(t, d.Close(context.Background()))
		synctest.Wait()
		left("0")
	})
}
