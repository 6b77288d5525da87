package apps_test

import (
	"database/sql"
	"flag"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	_ "github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

var throughNodes = flag.Bool("nodes", false, "put three simulated nodes in front of each PostgreSQL")

func TestMain(m *testing.M) { os.Exit(m.Run()) }

// start starts a PostgreSQL for the test and returns its data source name.
func start(t *testing.T) string {
	t.Helper()
	before := goleak.IgnoreCurrent()
	t.Cleanup(func() { goleak.VerifyNone(t, before) })
	dsn := pgtest.Start(t, pgtest.Options{}).DSN()
	if !*throughNodes {
		return dsn
	}
	sim, err := simnode.Start(t.Context(), simnode.Config{Postgres: dsn})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, sim.Close()) })
	return sim.DSN()
}

// open opens the driver on a PostgreSQL of the test's own.
func open(t *testing.T) *sql.DB {
	t.Helper()
	db, err := sql.Open("anywriter", start(t))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}
