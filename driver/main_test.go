package driver_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/pgtest"
)

// shared is one PostgreSQL server for the tests that don't hurt it.
var shared struct {
	once   sync.Once
	server *pgtest.Server
	err    error
}

func TestMain(m *testing.M) {
	code := m.Run()
	if shared.server != nil {
		if err := shared.server.Close(); err != nil {
			fmt.Fprintln(os.Stderr, "end PostgreSQL:", err)
			code = 1
		}
	}
	if err := goleak.Find(); err != nil && code == 0 {
		fmt.Fprintln(os.Stderr, "goroutines are left over:", err)
		code = 1
	}
	os.Exit(code)
}

// sharedServer returns the DSN of the shared server, or skips the test.
func sharedServer(t testing.TB) string {
	t.Helper()
	shared.once.Do(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		shared.server, shared.err = pgtest.Open(ctx, pgtest.Options{
			MaxConnections: 200,
			Settings:       map[string]string{"max_prepared_transactions": "10", "deadlock_timeout": "100ms"},
		})
	})
	if errors.Is(shared.err, pgtest.ErrNotFound) && os.Getenv(pgtest.RequireEnv) == "" {
		t.Skip(shared.err)
	}
	require.NoError(t, shared.err)
	return shared.server.DSN()
}

// open opens a DB on the shared server.
func open(t testing.TB, params ...string) *sql.DB {
	t.Helper()
	return drivertest.OpenDSN(t, drivertest.WithParams(sharedServer(t), params...))
}

// openPgx opens the same server through pgx's stdlib, the control.
func openPgx(t testing.TB) *sql.DB {
	t.Helper()
	db, err := sql.Open("pgx", sharedServer(t))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}
