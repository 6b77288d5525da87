package drivertest

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// tenantScheme says how a wrapper keeps its connections at the tenant of the caller's context. It
// sets the tenant in Connect, and afterwards only when the tenant changes.
type tenantScheme struct {
	when tenantMoment
	// inConnect and later set the tenant. later is inConnect if it is nil.
	inConnect, later setTenant
	// show is a query of the tenant.
	show string
	// kept is set if the driver can keep the later settings, so that no handle has to end.
	kept bool
}

// tenantMoment says when a wrapper looks at the tenant.
type tenantMoment uint8

const (
	afterInnerReset tenantMoment = iota
	beforeInnerReset
	withoutInnerReset
	beforeStatements
)

type setTenant func(ctx context.Context, conn fullConn, tenant string) error

func setByTexts(formats ...string) setTenant {
	return func(ctx context.Context, conn fullConn, tenant string) error {
		for _, format := range formats {
			if _, err := conn.ExecContext(ctx, fmt.Sprintf(format, tenant), nil); err != nil {
				return err
			}
		}
		return nil
	}
}

func setByQuery(ctx context.Context, conn fullConn, tenant string) error {
	rows, err := conn.QueryContext(ctx, "select set_config($1, $2, false)", []sqldriver.NamedValue{{Ordinal: 1, Value: "App.Tenant"}, {Ordinal: 2, Value: tenant}})
	if err != nil {
		return err
	}
	return rows.Close()
}

func setOnRawConn(ctx context.Context, conn fullConn, tenant string) error {
	_, err := conn.(interface{ Conn() *pgx.Conn }).Conn().Exec(ctx, "set app.tenant = "+tenant)
	return err
}

const showTenant = "select coalesce(current_setting('app.tenant', true), '')"

func tenantSchemes() map[string]tenantScheme {
	set, path := setByTexts("set app.tenant = %s"), setByTexts("set search_path = %s")
	const showPath = "select current_setting('search_path')"
	return map[string]tenantScheme{
		"SET in ResetSession":                  {inConnect: set, show: showTenant, kept: true},
		"SET before the inner reset":           {when: beforeInnerReset, inConnect: set, show: showTenant, kept: true},
		"SET without the inner reset":          {when: withoutInnerReset, inConnect: set, show: showTenant, kept: true},
		"set_config in ResetSession":           {inConnect: set, later: setByQuery, show: showTenant, kept: true},
		"an alias in ResetSession":             {inConnect: path, later: setByTexts("set schema '%s'"), show: showPath, kept: true},
		"RESET ALL in ResetSession":            {inConnect: set, later: setByTexts("reset all; set app.tenant = %s"), show: showTenant, kept: true},
		"DISCARD ALL in ResetSession":          {inConnect: set, later: setByTexts("discard all -- %s", "set app.tenant = %s"), show: showTenant, kept: true},
		"a function in ResetSession":           {inConnect: set, later: setByTexts("select set_tenant('%s')"), show: showTenant, kept: true},
		"DO in ResetSession":                   {inConnect: path, later: setByTexts("do $$ begin perform set_config('search_path', '%s', false); end $$"), show: showPath, kept: true},
		"a computed value":                     {inConnect: set, later: setByTexts("select set_config('app.tenant', lower('%s'), false)"), show: showTenant},
		"a computed name":                      {inConnect: set, later: setByTexts("select set_config('app.' || 'tenant', '%s', false)"), show: showTenant},
		"a transaction":                        {inConnect: set, later: setByTexts("begin; set app.tenant = %s; commit"), show: showTenant},
		"the raw connection":                   {inConnect: set, later: setOnRawConn, show: showTenant},
		"SET before statements":                {when: beforeStatements, inConnect: set, show: showTenant},
		"set_config before statements":         {when: beforeStatements, inConnect: set, later: setByQuery, show: showTenant},
		"the raw connection before statements": {when: beforeStatements, inConnect: set, later: setOnRawConn, show: showTenant},
		"an alias before statements":           {when: beforeStatements, inConnect: path, later: setByTexts("set schema '%s'"), show: showPath},
	}
}

type tenantKey struct{}

// tenantConn is a connection of a tenantScheme.
type tenantConn struct {
	fullConn
	scheme tenantScheme
	tenant string
}

func (c *tenantConn) follow(ctx context.Context, set setTenant) error {
	tenant, _ := ctx.Value(tenantKey{}).(string)
	if tenant == "" || tenant == c.tenant {
		return nil
	}
	if set == nil {
		set = c.scheme.inConnect
	}
	if err := set(ctx, c.fullConn, tenant); err != nil {
		return err
	}
	c.tenant = tenant
	return nil
}

// ResetSession sets the tenant, unless that happens before statements.
func (c *tenantConn) ResetSession(ctx context.Context) error {
	switch c.scheme.when {
	case afterInnerReset:
		if err := c.fullConn.ResetSession(ctx); err != nil {
			return err
		}
		return c.follow(ctx, c.scheme.later)
	case beforeInnerReset:
		return errors.Join(c.follow(ctx, c.scheme.later), c.fullConn.ResetSession(ctx))
	case withoutInnerReset:
		return c.follow(ctx, c.scheme.later)
	default:
		return c.fullConn.ResetSession(ctx)
	}
}

// QueryContext sets the tenant first, if that happens before statements.
func (c *tenantConn) QueryContext(ctx context.Context, query string, args []sqldriver.NamedValue) (sqldriver.Rows, error) {
	if c.scheme.when == beforeStatements {
		if err := c.follow(ctx, c.scheme.later); err != nil {
			return nil, err
		}
	}
	return c.fullConn.QueryContext(ctx, query, args)
}

// tenantDB is a DB with a tenantScheme behind another wrapper.
type tenantDB struct {
	*sql.DB
	scheme tenantScheme

	mu       sync.Mutex
	connects int
}

func (s wrappedSim) openTenantDB(t *testing.T, scheme tenantScheme, params ...string) *tenantDB {
	connector, db := s.connector(t, params...), &tenantDB{scheme: scheme}
	db.DB = s.OpenDB(t, func(ctx context.Context) (sqldriver.Conn, error) {
		db.mu.Lock()
		db.connects++
		db.mu.Unlock()
		inner, err := connector.Connect(ctx)
		if err != nil {
			return nil, err
		}
		conn := &tenantConn{fullConn: inner.(fullConn), scheme: scheme}
		if err := conn.follow(ctx, scheme.inConnect); err != nil {
			return nil, errors.Join(err, inner.Close())
		}
		return conn, nil
	})
	return db
}

// seenBy returns the tenant that a query of a tenant finds in its session.
func (db *tenantDB) seenBy(ctx context.Context, tenant string) (seen string, err error) {
	err = db.QueryRowContext(context.WithValue(ctx, tenantKey{}, tenant), db.scheme.show).Scan(&seen)
	return seen, err
}

// CheckTenants checks that no tenant gets the setting of another one, if a second wrapper remembers
// the tenant of each connection.
func (w Wrapper) CheckTenants(t *testing.T) {
	for name, scheme := range tenantSchemes() {
		if w.ResetSession || scheme.when == beforeStatements {
			t.Run(name, func(t *testing.T) {
				w.onSim(t, func(t *testing.T, s wrappedSim) {
					_, err := s.direct.Exec("create function public.set_tenant(t text) returns text language sql as $$ select set_config('app.tenant', t, false) $$")
					require.NoError(t, err)
					checkTenantsInTurn(t, s, scheme)
					checkTenantsAtOnce(t, s, scheme)
				})
			})
		}
	}
	if w.ResetSession {
		t.Run("a SET that fails", func(t *testing.T) { w.onSim(t, checkFailedTenant) })
	}
	t.Run("other parameters", func(t *testing.T) { w.onSim(t, checkOtherParameters) })
}

func checkTenantsInTurn(t *testing.T, s wrappedSim, scheme tenantScheme) {
	for _, reset := range []string{"session_reset=auto", "session_reset=strict", "session_reset=off"} {
		db := s.openTenantDB(t, scheme, reset)
		for i, tenant := range "aabbbaaccaab" {
			seen, err := db.seenBy(t.Context(), string(tenant))
			require.NoError(t, err, "%s, call %d", reset, i)
			require.Equal(t, string(tenant), seen, "%s, call %d", reset, i)
		}
		if scheme.kept {
			require.Equal(t, 1, db.connects)
		}
	}
}

// checkTenantsAtOnce has more callers than handles. database/sql opens a handle for a waiting
// caller without its context, and doesn't reset it, so a handle that ends costs a caller its tenant.
func checkTenantsAtOnce(t *testing.T, s wrappedSim, scheme tenantScheme) {
	db := s.openTenantDB(t, scheme)
	db.SetMaxOpenConns(8)
	db.SetMaxIdleConns(8)
	var all sync.WaitGroup
	for i := range 24 {
		all.Go(func() { // ends with its statements
			tenant := fmt.Sprint("tenant", i%3)
			for range 4 {
				seen, err := db.seenBy(t.Context(), tenant)
				if scheme.kept {
					assert.NoError(t, err)
					assert.Equal(t, tenant, seen)
				} else if err == nil {
					assert.Contains(t, []string{tenant, "", `"$user", public`}, seen)
				}
			}
		})
	}
	all.Wait()
}

// checkFailedTenant has the SET of ResetSession fail. database/sql ignores that error.
func checkFailedTenant(t *testing.T, s wrappedSim) {
	scheme := tenantSchemes()["SET in ResetSession"]
	for name, later := range map[string]setTenant{
		"refused": setByTexts("set app.tenant = %s, other"),
		"not sent": func(ctx context.Context, conn fullConn, tenant string) error {
			ctx, cancel := context.WithCancel(ctx)
			cancel()
			return scheme.inConnect(ctx, conn, tenant)
		},
		"an earlier statement times out": func(ctx context.Context, conn fullConn, tenant string) error {
			ctx, cancel := context.WithTimeout(ctx, time.Millisecond)
			defer cancel()
			return setByTexts("select pg_sleep(1) -- %s", "set app.tenant = %s")(ctx, conn, tenant)
		},
	} {
		scheme.later = later
		db := s.openTenantDB(t, scheme)
		for _, tenant := range []string{"a", "b", "b"} {
			seen, err := db.seenBy(t.Context(), tenant)
			require.NoError(t, err, name)
			require.Equal(t, tenant, seen, name)
		}
	}
}

// checkOtherParameters checks that a handle lasts while its users leave the wrapper's parameter as it is.
func checkOtherParameters(t *testing.T, s wrappedSim) {
	db := s.openTenantDB(t, tenantSchemes()["RESET ALL in ResetSession"])
	const sameTenant, otherParameter = "set app.tenant = a", "select set_config('app.tenant_id', 'x', false)"
	for i, text := range []string{
		sameTenant, "set statement_timeout = '9s'", otherParameter,
		"begin; set local app.tenant = x; select set_config('app.tenant', 'x', true); commit", "select pg_advisory_lock(1)",
		"set work_mem = '5MB' /* set app.tenant = x */",
	} {
		ctx := context.WithValue(t.Context(), tenantKey{}, string("ab"[i%2]))
		_, err := db.ExecContext(ctx, text)
		require.NoError(t, err, text)
		_, err = db.ExecContext(ctx, "select 1")
		if cannotStay := text == sameTenant || text == otherParameter; cannotStay && (s.IsValid || s.ResetSession) {
			require.ErrorContains(t, err, "a parameter with a dot", text)
		} else {
			require.NoError(t, err, text)
		}
		virtualtime.Sleep(time.Millisecond)
	}
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	require.NoError(t, driver.WithPgx(t.Context(), conn, func(pc *pgx.Conn) error {
		_, err := pc.Exec(t.Context(), "set work_mem = '6MB'")
		return err
	}))
	require.NoError(t, conn.Close())
	require.NoError(t, db.QueryRow("select 1").Scan(new(int)))
	require.Equal(t, 1, db.connects)
}
