package client_test

import (
	"strconv"
	"testing"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

const namedStatementsKey = "pooler_statements=named"

// startBouncer starts a PgBouncer with few server sessions in front of the shared
// server.
func startBouncer(t *testing.T, mode string) *pgtest.Bouncer {
	t.Helper()
	return startBouncerOf(t, mode, 4)
}

// startBouncerOf is startBouncer with another number of server sessions than four.
func startBouncerOf(t *testing.T, mode string, sessions int) *pgtest.Bouncer {
	t.Helper()
	return drivertest.Shared(t).Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": mode, "default_pool_size": strconv.Itoa(sessions)}})
}
