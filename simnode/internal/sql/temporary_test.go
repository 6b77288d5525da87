package sql_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

func TestTemporaryTablesAreTheSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, a, b, c := simbed.Trio(t, simnode.Config{InMemory: true})
		left := func(want string) {
			t.Helper()
			require.Equal(t, want, simbed.Value(t, c, "select count(*) from pg_namespace where nspname like 'pg\\_temp\\_%'"))
		}
		simbed.Exec(t, c, "create table t (v text)")
		simbed.Exec(t, c, "insert into t values ('lasting')")
		simbed.Exec(t, a, "create temp table t (v text)")
		simbed.Exec(t, a, "insert into t values ('a')")
		require.Equal(t, "lasting", simbed.Value(t, b, "select v from t"))
		simbed.Exec(t, b, "create temp table t (v text) on commit delete rows")
		simbed.Exec(t, b, "begin")
		simbed.Exec(t, b, "insert into t values ('b')")
		require.Equal(t, "b", simbed.Value(t, b, "select v from t"))
		require.Equal(t, "a", simbed.Value(t, a, "select v from t"))
		simbed.Exec(t, b, "commit")
		require.Equal(t, "0", simbed.Value(t, b, "select count(*) from t"))
		require.Equal(t, "lasting", simbed.Value(t, c, "select v from t"))
		left("2")

		require.NoError(t, a.Close(context.Background()))
		synctest.Wait()
		left("1")
		simbed.Exec(t, b, "discard all")
		left("0")
		require.Equal(t, "lasting", simbed.Value(t, b, "select v from t"))

		// A session's end drops its tables even if a transaction was open and had failed.
		d := simbed.Connect(t, sim, 1)
		simbed.Exec(t, d, "create temp table t (v text)")
		simbed.Exec(t, d, "begin")
		_, err := d.Exec(t.Context(), "select 1/0")
		require.Error(t, err)
		left("1")
		require.NoError(t, d.Close(context.Background()))
		synctest.Wait()
		left("0")
	})
}
