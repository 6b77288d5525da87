package driver_test

import (
	"testing"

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
