package drivertest

import (
	"context"
	"fmt"
	"maps"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// MultimasterEnv names the environment variable with the folder of the programs of a PostgreSQL
// that has the extension multimaster.
const MultimasterEnv = "ANYWRITER_MULTIMASTER_BIN"

// Multimaster is a real cluster of three multimaster nodes on the loopback.
type Multimaster struct {
	Nodes []*pgtest.Server
	// links has, for each node, the proxies of its connections to and from the other nodes.
	links [3][]*faultproxy.Proxy
}

// StartMultimaster starts a cluster in the database postgres, and waits until all nodes are online.
// settings, which may be nil, are further server settings. It skips the test unless MultimasterEnv
// is set.
func StartMultimaster(t testing.TB, settings map[string]string) *Multimaster {
	t.Helper()
	all := map[string]string{
		"shared_preload_libraries": "multimaster", "wal_level": "logical", "max_prepared_transactions": "300",
		"max_worker_processes": "250", "max_wal_senders": "10", "max_replication_slots": "12",
		"wal_retrieve_retry_interval": "1s", "multimaster.max_workers": "50", "multimaster.trans_spill_threshold": "4MB",
	}
	maps.Copy(all, settings)
	m := new(Multimaster)
	var conninfos []any
	for i := range m.links {
		// All nodes share one list of connection strings. PGHOSTADDR leads each node to its own proxies.
		s := pgtest.StartFrom(t, MultimasterEnv, pgtest.Options{Settings: all, Env: []string{"PGHOSTADDR=" + linkHost(i)}})
		m.Nodes = append(m.Nodes, s)
		conninfos = append(conninfos, fmt.Sprintf("host=127.0.0.1 port=%d user=postgres dbname=postgres sslmode=disable", s.Port()))
		for range i { // the same type gets another OID on each node
			Control(t, s, "create type skew as enum ()")
			Control(t, s, "drop type skew")
		}
	}
	for from := range m.Nodes {
		for to := range m.Nodes {
			link := startLink(t, linkHost(from), m.Nodes[to])
			if from != to {
				m.links[from], m.links[to] = append(m.links[from], link), append(m.links[to], link)
			}
		}
	}
	Control(t, m.Nodes[0], "create extension multimaster")
	Control(t, m.Nodes[0], fmt.Sprintf("select mtm.init_cluster('%s', array['%s', '%s'])::text", conninfos...))
	m.AwaitOnline(t)
	return m
}

func linkHost(node int) string { return "127.0.44." + strconv.Itoa(node+1) }

// startLink starts a proxy for a server, on the server's port at another loopback address.
func startLink(t testing.TB, host string, to *pgtest.Server) *faultproxy.Proxy {
	listener, err := net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(to.Port())))
	require.NoError(t, err)
	proxy, err := faultproxy.Start(faultproxy.Config{Listener: listener, Dial: func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", to.Addr())
	}})
	require.NoError(t, err)
	t.Cleanup(func() { _ = proxy.Close() })
	return proxy
}

const membersOnlineSQL = "select cardinality(gen_members_online) from mtm.status() where mtm.ping()"

// Online reports whether every node is online, and commits together with both others.
func (m *Multimaster) Online() bool {
	for _, s := range m.Nodes {
		if members, _ := TryControl(s, membersOnlineSQL); members != "3" {
			return false
		}
	}
	return true
}

// AwaitOnline waits until the cluster is [Multimaster.Online].
func (m *Multimaster) AwaitOnline(t testing.TB) {
	t.Helper()
	for _, s := range m.Nodes {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			members, err := TryControl(s, membersOnlineSQL)
			assert.Equal(c, "3", members, "%v\n%s", err, s.Log())
		}, 2*time.Minute, 100*time.Millisecond) // a node that returns must catch up with the load
	}
}

// Isolate stops all traffic between node i and the other nodes, until rejoin is called. Clients
// still reach the node.
func (m *Multimaster) Isolate(i int) (rejoin func()) {
	var thaws []func()
	for _, link := range m.links[i] {
		thaws = append(thaws, link.Freeze())
	}
	return func() {
		for _, thaw := range thaws {
			thaw()
		}
	}
}
