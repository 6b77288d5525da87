package main

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

func TestCommandsReachNoOtherDatabase(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	admin, err := pgx.Connect(t.Context(), server.DSN())
	require.NoError(t, err)
	defer admin.Close(t.Context())
	_, err = admin.Exec(t.Context(), "create database shop")
	require.NoError(t, err)
	w := newWorkplace(t, map[string]string{
		"drop.sql": "drop database if exists shop; create database shop",
		"own.sql":  "drop database if exists side; create database side; create role app",
		"shop.sh":  `DATABASE_URL="postgres://postgres@$PGHOST:$PGPORT/shop?sslmode=disable" client 'create table if not exists t (n int)' 'insert into t values (1)'`,
	})
	const objects = "select array(select oid from pg_database union select oid from pg_roles order by 1)::text"
	var before, after string
	require.NoError(t, admin.QueryRow(t.Context(), objects).Scan(&before))
	postgres := " --postgres " + shellWord(server.DSN())
	for _, command := range []string{"anywriter explore --budget 8" + postgres, "anywriter sim" + postgres} {
		for _, args := range []string{" --init own.sql -- sh shop.sh", " --init drop.sql -- true"} {
			status, _, stderr := w.run(command + args)
			assert.NotEqual(t, exitOK, status, command+args)
			assert.Contains(t, stderr, `database "shop" wasn't created by this run`, command+args)
		}
	}
	_, _, stderr := w.run("anywriter explore" + postgres + ` --setup "client 'create role app' 'drop database shop'" -- true`)
	assert.Contains(t, stderr, `database "shop" wasn't created by this run`)
	require.NoError(t, admin.QueryRow(t.Context(), objects).Scan(&after))
	require.Equal(t, before, after)
}
