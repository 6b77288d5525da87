package driver_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/pgtest"
)

// The module internal/apps runs the same checks behind otelsql and sqlhooks.

func TestWrapperAndLostSessions(t *testing.T) {
	for _, w := range drivertest.Wrappers() {
		t.Run(w.Name, w.CheckLostSessions)
	}
}

func TestWrapperThatRemembersTenants(t *testing.T) {
	for _, w := range drivertest.Wrappers() {
		t.Run(w.Name, w.CheckTenants)
	}
}

func TestWrapperWithExpiringTokens(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{Password: "secret"})
	for _, w := range drivertest.Wrappers() {
		t.Run(w.Name, func(t *testing.T) { w.CheckTokens(t, server) })
	}
}

// One node refuses the password, but the call has only waited too long for the other one.
func TestWrapperKeepsItsHandleAfterATimeout(t *testing.T) {
	t.Parallel()
	good, refusing := pgtest.Start(t, pgtest.Options{}), pgtest.Start(t, pgtest.Options{Password: "other"})
	connector, warned := newConnector(t, fmt.Sprintf("postgres://postgres:wrong@%s,%s/postgres?sslmode=disable&max_conns_per_node=1", good.Addr(), refusing.Addr()))
	db := openWithSetup(t, connector, inOrder())
	require.NoError(t, db.Ping())
	require.Eventually(t, func() bool { return strings.Contains(fmt.Sprint(warned.all()), "refuses this client") }, time.Minute, time.Millisecond)
	holder, err := db.Begin()
	require.NoError(t, err)
	require.Equal(t, "1", valueOf(t, holder, "select 1"))
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()

	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	_, err = conn.ExecContext(ctx, "select 1")
	require.ErrorIs(t, err, driver.ErrNoNode)
	require.NoError(t, holder.Rollback())
	require.Equal(t, "1", valueOf(t, conn, "select 1"))
}
