package simtest_test

import (
	"context"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/simtest"
)

func TestSchemaIsBuiltForEachServerVersion(t *testing.T) {
	t.Setenv("ANYWRITER_POSTGRES", "")
	schema := simtest.Files(fstest.MapFS{"a.sql": {Data: []byte("create table built as select current_setting('server_version_num') v")}})
	versions := func(options ...simtest.Option) (got string) {
		db := simtest.New(t, schema, options...).SQL()
		require.NoError(t, db.QueryRow("select v || ' ' || current_setting('server_version_num') from built").Scan(&got))
		return got
	}
	require.Equal(t, "180006 180006", versions())
	require.Equal(t, "150000 150000", versions(simtest.ServerVersion(15)))
	require.Equal(t, "160000 160000", versions(simtest.ServerVersion(16), simtest.Cluster(simnode.Config{Nodes: 1})))
	require.Equal(t, "160000 160000", versions(simtest.Cluster(simnode.Config{ServerVersion: 16})))
	require.Equal(t, "170010 170010", versions(simtest.ServerVersion(17)))
	require.Equal(t, "180006 180006", versions(simtest.ServerVersion(18)))

	simtest.Explorer{Options: []simtest.Option{simtest.ServerVersion(16)}}.Run(t, func(ctx context.Context, c *simtest.Copy) (any, error) {
		_, err := c.SQL().ExecContext(ctx, "select daticurules from pg_database")
		return nil, err
	})
}

func TestATokenChoosesTheServerVersion(t *testing.T) {
	t.Setenv("ANYWRITER_POSTGRES", "")
	versionOf := func(e simtest.Explorer) (version string) {
		e.Schema, e.Once = counter, true
		e.Report(t, func(ctx context.Context, c *simtest.Copy) (any, error) {
			return nil, c.SQL().QueryRowContext(ctx, "select left(current_setting('server_version'), 2)").Scan(&version)
		})
		return version
	}
	require.Equal(t, "15", versionOf(simtest.Explorer{Replay: "v6"}))
	require.Equal(t, "18", versionOf(simtest.Explorer{Replay: "v6.pg18"}))
	require.Equal(t, "16", versionOf(simtest.Explorer{Replay: "v1.pg16"}))
	require.Equal(t, "17", versionOf(simtest.Explorer{Replay: "v6", Options: []simtest.Option{simtest.ServerVersion(17)}}))
}

// From version 17 on, the driver's reset also asks for login triggers, and 18 reports search_path.
func TestDriverResetsSessionsOfEachServerVersion(t *testing.T) {
	t.Setenv("ANYWRITER_POSTGRES", "")
	schema := simtest.Files(fstest.MapFS{"a.sql": {Data: []byte("create table t (n int)")}})
	// The reset runs in the background, and the next call would otherwise take another connection meanwhile.
	oneConn := simtest.Driver(func(cfg *driver.Config) { cfg.Settings.MaxConnsPerNode = 1 })
	for version := 15; version <= 18; version++ {
		db := simtest.New(t, schema, simtest.ServerVersion(version), simtest.Cluster(simnode.Config{Nodes: 1}), oneConn).SQL()
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		var changed int
		require.NoError(t, conn.QueryRowContext(t.Context(), "select pg_backend_pid()").Scan(&changed))
		_, err = conn.ExecContext(t.Context(), "set search_path = pg_catalog; create temp table t (other int)")
		require.NoError(t, err)
		require.NoError(t, conn.Close())

		var path string
		var pid int
		require.NoError(t, db.QueryRow("select current_setting('search_path'), pg_backend_pid() + count(n) from t").Scan(&path, &pid))
		require.Equal(t, `"$user", public`, path, version)
		require.Equal(t, changed, pid, "version %d: the reset has replaced the connection", version)
	}
}
