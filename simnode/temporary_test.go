package simnode_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

func TestTemporaryTablesAreTheSessions(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		sim, a, b, c := trio(t, simnode.Config{InMemory: true})
		left := func(want string) {
			t.Helper()
			require.Equal(t, want, value(t, c, "select count(*) from pg_namespace where nspname like 'pg\\_temp\\_%'"))
		}
		exec(t, c, "create table t (v text)")
		exec(t, c, "insert into t values ('lasting')")
		exec(t, a, "create temp table t (v text)")
		exec(t, a, "insert into t values ('a')")
		require.Equal(t, "lasting", value(t, b, "select v from t"))
		exec(t, b, "create temp table t (v text) on commit delete rows")
		exec(t, b, "begin")
		exec(t, b, "insert into t values ('b')")
		require.Equal(t, "b", value(t, b, "select v from t"))
		require.Equal(t, "a", value(t, a, "select v from t"))
		exec(t, b, "commit")
		require.Equal(t, "0", value(t, b, "select count(*) from t"))
		require.Equal(t, "lasting", value(t, c, "select v from t"))
		left("2")

		require.NoError(t, a.Close(context.Background()))
		synctest.Wait()
		left("1")
		exec(t, b, "discard all")
		left("0")
		require.Equal(t, "lasting", value(t, b, "select v from t"))

		// A session's end drops its tables even if a transaction was open and had failed.
		d := connect(t, sim, 1)
		exec(t, d, "create temp table t (v text)")
		exec(t, d, "begin")
		_, err := d.Exec(t.Context(), "select 1/0")
		require.Error(t, err)
		left("1")
		require.NoError(t, d.Close(context.Background()))
		synctest.Wait()
		left("0")
	})
}
