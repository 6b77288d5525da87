package simtest_test

import (
	"context"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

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
	require.Equal(t, "150000 150000", versions())
	require.Equal(t, "160000 160000", versions(simtest.ServerVersion(16), simtest.Cluster(simnode.Config{Nodes: 1})))
	require.Equal(t, "160000 160000", versions(simtest.Cluster(simnode.Config{ServerVersion: 16})))

	simtest.Explorer{Options: []simtest.Option{simtest.ServerVersion(16)}}.Run(t, func(ctx context.Context, c *simtest.Copy) (any, error) {
		_, err := c.SQL().ExecContext(ctx, "select daticurules from pg_database")
		return nil, err
	})
}
