package cluster_test

import (
	"bytes"
	"database/sql"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// loser is a proxy in front of one server that can lose the reply to the next
// statement.
type loser struct {
	*faultproxy.Proxy
	probers drivertest.ConnSet // the health prober's connections
}

func startLoser(t testing.TB, target string) *loser {
	t.Helper()
	p := &loser{Proxy: drivertest.StartProxy(t, target)}
	drivertest.WatchProbers(p.Proxy, &p.probers)
	return p
}

func (p *loser) addr() string { return p.Addr().String() }

// lose makes the proxy lose the reply to the next statement of either protocol:
// the server does it, answers, and the connection is cut instead. Only the
// messages that a server answers with ReadyForQuery count, and no prober's: a
// farewell, or the request to cancel that pgx sends after an earlier loss, comes
// at any time.
func (p *loser) lose() *faultproxy.Armed {
	return p.MustAdd(faultproxy.Rule{
		Direction: faultproxy.ToServer, Action: faultproxy.CutReply,
		Match: func(m faultproxy.Message) bool {
			return (m.Type == 'S' || m.Type == 'Q') && !p.probers.Has(m.Conn)
		},
	})
}

// patientFence gives the resolver of a fence table more than its default of two seconds, unless
// the parameters set its time.
func patientFence(params []string) []string {
	limits := func(param string) bool { return strings.HasPrefix(param, "fence_resolve_timeout=") }
	if !slices.Contains(params, "commit_fence=table") || slices.ContainsFunc(params, limits) {
		return params
	}
	return append(slices.Clone(params), "fence_resolve_timeout=20s")
}

// proxied opens a DB behind a loser on the shared server.
func proxied(t *testing.T, params ...string) (*sql.DB, *loser) {
	t.Helper()
	dsn := drivertest.SharedDSN(t)
	proxy := startLoser(t, drivertest.Shared(t).Addr())
	return drivertest.OpenDSN(t, drivertest.WithParams(strings.Replace(dsn, drivertest.Shared(t).Addr(), proxy.addr(), 1), patientFence(params)...)), proxy
}

// proxyTo starts a proxy in front of the server at addr, and returns dsn with the proxy's address. A test in
// drivertest.WithRealServers calls it before, and adds its rules through outside.
func proxyTo(t testing.TB, dsn, addr string) (string, *faultproxy.Proxy) {
	t.Helper()
	proxy := drivertest.StartProxy(t, addr)
	return strings.Replace(dsn, addr, proxy.Addr().String(), 1), proxy
}

// throughProxy opens a DB on a server behind a proxy.
func throughProxy(t testing.TB, dsn, addr string, params ...string) (*sql.DB, *faultproxy.Proxy) {
	t.Helper()
	dsn, proxy := proxyTo(t, dsn, addr)
	db := drivertest.OpenDSN(t, drivertest.WithParams(dsn, patientFence(params)...))
	require.NoError(t, db.Ping())
	seldom := func(param string) bool { return strings.HasPrefix(param, "probe_interval=") }
	if slices.Contains(params, "commit_fence=table") && !slices.ContainsFunc(params, seldom) {
		drivertest.Probed(t, db, 2) // the second one examines the fence table on a connection of its own
	}
	return db, proxy
}

// atSync returns a rule that acts at the Sync behind the first message to the
// server that contains text, or at that message if it is a simple query. The
// prober's examination of a fence table doesn't count: it recurs on each new connection.
func atSync(text string, action faultproxy.Action, place faultproxy.Place) faultproxy.Rule {
	var seen drivertest.ConnSet
	return faultproxy.Rule{
		Direction: faultproxy.ToServer, Action: action, Place: place,
		Match: func(m faultproxy.Message) bool {
			has := func(text string) bool { return bytes.Contains(m.Body(), []byte(text)) }
			switch {
			case has("select 1/0\x00"), has(drivertest.ExaminedText): // the examination's last two flushes
				seen.Remove(m.Conn)
			case has(text):
				seen.Add(m.Conn)
			}
			return (m.Type == 'S' || m.Type == 'Q') && seen.Has(m.Conn)
		},
	}
}
