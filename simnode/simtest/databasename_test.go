package simtest_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
	"github.com/anywriter/anywriter/simnode/simtest"
)

func TestAnOptionNamesTheDatabase(t *testing.T) {
	const name = `Big "Shop"?`
	schema := sqlText(`create role app; grant connect on database "Big ""Shop""?" to app; create table t (n int)`)
	check := func(t *testing.T, schema *simtest.Schema, cfg simnode.Config) {
		var got string
		db := simtest.New(t, schema, simtest.Database(name), simtest.Cluster(cfg))
		require.NoError(t, db.SQL().QueryRow("select current_database()").Scan(&got))
		require.Equal(t, name, got)
	}
	check(t, schema, simnode.Config{})
	check(t, nil, simnode.Config{ServerVersion: 16, Roles: map[string]string{"postgres": "secret"}})
	synctest.Test(t, func(t *testing.T) { check(t, nil, simnode.Config{SingleWriter: true}) })

	simtest.Explorer{Schema: schema, Budget: explore.Budget{Runs: 8}, Options: []simtest.Option{simtest.Database(name)}}.Run(t,
		func(ctx context.Context, c *simtest.Copy) (any, error) {
			_, err := c.Pool().Exec(ctx, "insert into t values (1)")
			return nil, err
		})
}

func TestAnImageKeepsTheNameOfItsDatabase(t *testing.T) {
	first := simbed.Start(t, simnode.Config{Nodes: 1, Database: "shop"})
	simbed.Exec(t, dial(t, first.DSN()), "create database archive")
	image, err := first.Image(t.Context())
	require.NoError(t, err)
	for given, want := range map[string]string{"": "shop", "postgres": "postgres", "archive": "archive", "new": "new"} {
		sim := simbed.Start(t, simnode.Config{Nodes: 1, Image: image, Database: given})
		require.Equal(t, want, simbed.Value(t, dial(t, sim.DSN()), "select current_database()::text"))
	}
}

func TestWrongDatabaseNamesAreRefused(t *testing.T) {
	for _, cfg := range []simnode.Config{
		{Database: strings.Repeat("a", 64)},
		{Database: "\xff"},
		{Database: "template0"},
		{Database: "postgres://app:secret@localhost/shop"},
		{Database: "shop", DSQL: true},
		{Database: "shop", Postgres: "host=/nowhere"},
	} {
		_, err := simnode.Start(t.Context(), cfg)
		require.ErrorContains(t, err, "simnode: Database")
		require.NotContains(t, err.Error(), "secret")
	}
}
