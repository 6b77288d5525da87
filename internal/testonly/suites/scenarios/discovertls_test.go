package scenarios_test

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// oneTarget is a DNS in which every service has this target, and every name is the loopback.
type oneTarget net.SRV

func (*oneTarget) LookupHost(_ context.Context, host string) ([]string, error) {
	if net.ParseIP(host) != nil {
		return nil, &net.DNSError{Name: host, Err: "no such host", IsNotFound: true}
	}
	return []string{"127.0.0.1"}, nil
}

func (r *oneTarget) LookupSRV(context.Context, string, string, string) (string, []*net.SRV, error) {
	return "", []*net.SRV{(*net.SRV)(r)}, nil
}

// The certificate is also valid for 127.0.0.1, which must not count for a name that
// merely resolves to it.
func TestDiscoveredNodesAreVerified(t *testing.T) {
	t.Parallel()
	cert, key := drivertest.Certificate(t, "n1.db.test")
	s := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"ssl": "on", "ssl_cert_file": cert, "ssl_key_file": key}})
	for _, c := range []struct{ seed, node, refusal string }{
		{"n1.db.test", "127.0.0.1", ""},
		{"other.test", "127.0.0.1", "not other.test"},
		{"_pg._tcp.db.test", "n1.db.test", ""},
		{"_pg._tcp.other.test", "n1.db.test", "not other.test"},
	} {
		t.Run(c.seed, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				node := fmt.Sprintf("%s:%d", c.node, s.Port())
				var added, refused atomic.Bool
				db := sql.OpenDB(driver.NewConnector(driver.Config{
					DSNs: []string{fmt.Sprintf("host=%s port=%d user=postgres sslmode=verify-full sslrootcert=%s "+
						"discover=dns acquire_timeout=1m dial_timeout=1m", c.seed, s.Port(), cert)},
					Resolver: &oneTarget{Target: "n1.db.test.", Port: uint16(s.Port())},
					Events: cluster.EventListener{
						NodesChanged: func(in, _ []string) { added.CompareAndSwap(false, slices.Contains(in, node)) },
						Warned: func(text string) {
							refused.CompareAndSwap(false, c.refusal != "" && strings.Contains(text, node) && strings.Contains(text, c.refusal))
						},
					},
				}))
				defer db.Close()
				drivertest.ClusterOf(t, db)
				require.Eventually(t, func() bool { return added.Load() || refused.Load() }, time.Minute, time.Millisecond)
				require.Equal(t, c.refusal == "", added.Load())
				if added.Load() {
					require.NoError(t, db.Ping())
				}
			})
		})
	}
}
