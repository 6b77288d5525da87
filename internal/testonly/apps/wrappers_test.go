package apps_test

import (
	"context"
	sqldriver "database/sql/driver"
	"testing"

	"github.com/XSAM/otelsql"
	"github.com/qustavo/sqlhooks/v2"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// noHooks are hooks of sqlhooks that change nothing.
type noHooks struct{}

func (noHooks) Before(ctx context.Context, _ string, _ ...any) (context.Context, error) {
	return ctx, nil
}

func (noHooks) After(ctx context.Context, _ string, _ ...any) (context.Context, error) {
	return ctx, nil
}

// TestRealWrappers runs the checks of the driver's own tests behind two libraries for tracing.
func TestRealWrappers(t *testing.T) {
	for _, w := range []drivertest.Wrapper{
		{Name: "otelsql", IsValid: true, ResetSession: true, Wrap: func(d sqldriver.Driver) sqldriver.Driver { return otelsql.WrapDriver(d) }},
		{Name: "sqlhooks", ResetSession: true, Wrap: func(d sqldriver.Driver) sqldriver.Driver { return sqlhooks.Wrap(d, noHooks{}) }},
	} {
		t.Run(w.Name+"/lost sessions", w.CheckLostSessions)
		t.Run(w.Name+"/tenants", w.CheckTenants)
		t.Run(w.Name+"/tokens", func(t *testing.T) { w.CheckTokens(t, pgtest.Start(t, pgtest.Options{Password: "secret"})) })
	}
}
