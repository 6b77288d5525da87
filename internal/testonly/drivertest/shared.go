package drivertest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib" // registers "pgx", the control
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// shared is one PostgreSQL server for the tests that don't hurt it.
var shared struct {
	once   sync.Once
	server *pgtest.Server
	err    error
}

// Suite is the tests of a package that uses [Shared]. The package's TestMain gives it
// to goleak.VerifyTestMain.
type Suite struct{ M *testing.M }

// Run runs the tests, ends the shared server, and returns the exit code.
func (s Suite) Run() int {
	code := s.M.Run()
	if shared.server != nil {
		if err := shared.server.Close(); err != nil {
			fmt.Fprintln(os.Stderr, "end PostgreSQL:", err)
			code = 1
		}
	}
	return code
}

// Shared returns the server that the tests of a package share, or skips the test.
// The first call starts the server, and [Suite.Run] ends it.
func Shared(t testing.TB) *pgtest.Server {
	t.Helper()
	shared.once.Do(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		shared.server, shared.err = pgtest.Open(ctx, pgtest.Options{
			MaxConnections: 200,
			Settings:       map[string]string{"max_prepared_transactions": "10", "deadlock_timeout": "100ms"},
		})
	})
	if errors.Is(shared.err, pgtest.ErrNotFound) {
		pgtest.Missing(t, shared.err)
	}
	require.NoError(t, shared.err)
	return shared.server
}

// SharedDSN returns the DSN of the shared server, or skips the test.
func SharedDSN(t testing.TB) string {
	t.Helper()
	return Shared(t).DSN()
}

// OpenShared opens a DB on the shared server.
func OpenShared(t testing.TB, params ...string) *sql.DB {
	t.Helper()
	return OpenDSN(t, WithParams(SharedDSN(t), params...))
}

// OpenPgx opens the same server through pgx's stdlib, the control.
func OpenPgx(t testing.TB) *sql.DB {
	t.Helper()
	db, err := sql.Open("pgx", SharedDSN(t))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}
