package scenarios_test

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// The server is idle, but the time of its logins varies, as with a remote check of the password. The luckiest
// login must not make the others look like an overload, in which they would take turns.
func TestPoolRefillsAlthoughLoginTimesVary(t *testing.T) {
	t.Parallel()
	const (
		ms            = time.Millisecond
		conns, calls  = 30, 1000
		gap, deadline = 2500 * time.Microsecond, 200 * ms
		// maxFailed is the number of calls that begin during the slowest login.
		maxFailed = int64(285 * ms / gap)
	)
	const proberLoginTime = 195 * ms // the prober's fastest login is the measure, so it must not depend on luck
	loginTimes := []time.Duration{150 * ms, 15 * ms, 285 * ms, 105 * ms, 195 * ms, 60 * ms, 240 * ms}
	type ofCall struct{}
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Nodes: 1, MaxConnections: calls})
		var logins atomic.Int64
		db := drivertest.OpenWith(t, drivertest.WithParams(sim.DSN(), fmt.Sprint("max_conns_per_node=", conns)), func(c *driver.Config) {
			c.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := sim.Dial(ctx, network, addr)
				if err != nil {
					return nil, err
				}
				loginTime := proberLoginTime
				if ctx.Value(ofCall{}) != nil {
					loginTime = loginTimes[int(logins.Add(1))%len(loginTimes)]
				}
				return &late{Conn: conn, at: time.Now().Add(loginTime)}, nil
			}
		})
		defer virtualtime.Sleep(time.Second) // the last logins end
		db.SetMaxIdleConns(conns)
		exec := func(timeout time.Duration, statement string) error {
			_, err := db.ExecContext(context.WithValue(within(t, timeout), ofCall{}, true), statement)
			return err
		}
		var running sync.WaitGroup
		for range conns {
			running.Go(func() { // ends with its statement
				assert.NoError(t, exec(time.Minute, "select pg_sleep(2)"))
			})
		}
		running.Wait()

		time.AfterFunc(120*ms, func() { sim.Node(1).Reset() })
		var failed atomic.Int64
		for range calls {
			running.Go(func() { // ends with its deadline
				if exec(deadline, "select pg_sleep(0.03)") != nil {
					failed.Add(1)
				}
			})
			virtualtime.Sleep(gap)
		}
		running.Wait()
		require.Less(t, failed.Load(), maxFailed)
	})
}
