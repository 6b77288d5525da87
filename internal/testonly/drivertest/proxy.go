package drivertest

import (
	"bytes"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// ConnSet is a set of a proxy's connections, by number.
type ConnSet struct {
	mu  sync.Mutex
	set map[int64]bool
}

// Add puts a connection into the set.
func (s *ConnSet) Add(conn int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.set == nil {
		s.set = map[int64]bool{}
	}
	s.set[conn] = true
}

// Remove takes a connection out of the set.
func (s *ConnSet) Remove(conn int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.set, conn)
}

// Has reports whether a connection is in the set.
func (s *ConnSet) Has(conn int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.set[conn]
}

// probeTexts are in a prober's statements, on PostgreSQL and on the simulator.
var probeTexts = []string{"pg_control_system", "pg_is_in_recovery", "pg_control_checkpoint", "show simnode.role"}

const (
	// examineText is in the first statement with which a prober examines a fence table.
	examineText = "pg_get_userbyid(nspowner)"
	// ExaminedText is in the last statement of that examination.
	ExaminedText = "select aborted from"
)

// WatchProbers makes a proxy note which connections are a prober's. One that has had its
// first probe may be handed over to the pool. The rule never acts: its Match only looks.
func WatchProbers(proxy *faultproxy.Proxy, into *ConnSet) {
	var examining ConnSet
	proxy.MustAdd(faultproxy.Rule{
		Direction: faultproxy.ToServer, Action: faultproxy.Observe,
		Match: func(m faultproxy.Message) bool {
			bindsByName := m.Type == 'B' && !bytes.HasPrefix(m.Body(), []byte{0, 0}) // no probe does
			if m.Type != 'P' && m.Type != 'Q' && !bindsByName {
				return false
			}
			has := func(text string) bool { return bytes.Contains(m.Body(), []byte(text)) }
			switch {
			case slices.ContainsFunc(probeTexts, has), m.Type == 'Q' && has("-- ping"): // a program's ping is parsed
				into.Add(m.Conn)
			case has(examineText):
				examining.Add(m.Conn)
			case !examining.Has(m.Conn):
				into.Remove(m.Conn)
			case has(ExaminedText):
				examining.Remove(m.Conn)
			}
			return false
		},
	})
}

// StartProxy starts a fault proxy in front of a server for the length of the test.
func StartProxy(t testing.TB, target string) *faultproxy.Proxy {
	t.Helper()
	cfg, err := faultproxy.TCP(target)
	require.NoError(t, err)
	proxy, err := faultproxy.Start(cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, proxy.Close()) })
	return proxy
}
