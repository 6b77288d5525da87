package reach

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/transport/dials"
	"github.com/anywriter/anywriter/cluster/internal/transport/socket"
	"github.com/anywriter/anywriter/health"
)

// party is a prober and a pool of the same node. Its server accepts every login.
type party struct {
	probeDials, trafficDials *dials.Limiter

	t               *testing.T
	probes, traffic *socket.Set
	*Handoff
}

func meet(t *testing.T) *party {
	dial := func(context.Context, string, string) (net.Conn, error) {
		ours, theirs := net.Pipe()
		go serve(theirs) // ends with its connection
		return ours, nil
	}
	pulse := health.NewPulse()
	p := &party{t: t, probeDials: dials.New(dials.Config{MaxConcurrent: 8}), trafficDials: dials.New(dials.Config{MaxConcurrent: 8})}
	p.probes, p.traffic = socket.NewSet(dial, p.probeDials, pulse), socket.NewSet(dial, p.trafficDials, pulse)
	p.Handoff = NewHandoff(p.traffic)
	t.Cleanup(func() {
		p.probes.AbortAll()
		p.traffic.AbortAll()
	})
	return p
}

func serve(conn net.Conn) {
	defer conn.Close()
	b := pgproto3.NewBackend(conn, conn)
	if _, err := b.ReceiveStartupMessage(); err != nil {
		return
	}
	b.Send(&pgproto3.AuthenticationOk{})
	b.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
	for b.Flush() == nil {
		if _, err := b.Receive(); err != nil {
			return
		}
	}
}

// login opens a connection of the prober's.
func (p *party) login() *pgconn.PgConn {
	p.t.Helper()
	config, err := pgx.ParseConfig("postgres://u@h/d?sslmode=disable")
	require.NoError(p.t, err)
	config.DialFunc = p.probes.Dial
	config.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	conn, err := p.Connect(p.t.Context(), config)
	require.NoError(p.t, err)
	return conn
}

// TestTaken: the pool gets the connection, with its socket and what is dialed to cancel its
// statements.
func TestTaken(t *testing.T) {
	p := meet(t)
	require.Nil(t, p.Take(t.Context()))
	conn := p.login()
	p.Offer(conn)
	require.Equal(t, []int{1, 0}, []int{p.probes.Len(), p.traffic.Len()})
	taken := p.Take(t.Context())
	require.Same(t, conn, taken.PgConn())
	require.False(t, taken.ConnectedAt.IsZero())
	require.Equal(t, []int{0, 1}, []int{p.probes.Len(), p.traffic.Len()})
	require.Nil(t, p.Take(t.Context()))
	require.False(t, p.Withdraw(0))

	p.probeDials.Block(net.ErrClosed)
	_, err := taken.Config().DialFunc(t.Context(), "tcp", "h:1")
	require.NoError(t, err, "the pool's cancel requests")
	p.probeDials.Unblock()
}

// TestWithdrawn: what the pool hasn't taken stays the prober's.
func TestWithdrawn(t *testing.T) {
	p := meet(t)
	conn := p.login()
	p.Offer(conn)
	require.True(t, p.Withdraw(0))
	require.Nil(t, p.Take(t.Context()))
	require.False(t, conn.IsClosed())
	require.Equal(t, 1, p.probes.Len())
}

// TestCut: neither side gets a connection that was cut, or whose node takes no more.
func TestCut(t *testing.T) {
	for name, cut := range map[string]func(*party){
		"the prober's":  func(p *party) { p.probes.AbortAll() },
		"no more dials": func(p *party) { p.trafficDials.Block(net.ErrClosed) },
	} {
		t.Run(name, func(t *testing.T) {
			p := meet(t)
			conn := p.login()
			p.Offer(conn)
			cut(p)
			require.Nil(t, p.Take(t.Context()))
			require.False(t, p.Withdraw(0))
			require.True(t, conn.IsClosed())
			require.Zero(t, p.probes.Len()+p.traffic.Len())
		})
	}
}

// TestOneOwner: at whatever moment the pool comes, the connection has one owner.
func TestOneOwner(t *testing.T) {
	for range 200 {
		p := meet(t)
		p.Offer(p.login())
		var given [2]bool
		var running sync.WaitGroup
		for i := range given {
			running.Go(func() { given[i] = p.Take(t.Context()) != nil }) // ends at once
		}
		taken := !p.Withdraw(0)
		running.Wait()
		require.Equal(t, taken, given[0] != given[1])
		require.False(t, given[0] && given[1])
	}
}

func TestOneCallerWaitsForTheProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := meet(t)
		conn, began := p.login(), time.Now()
		p.Offer(conn)
		require.True(t, p.Withdraw(time.Second))
		require.Nil(t, p.Take(t.Context()))
		require.Equal(t, time.Second, time.Since(began), "the probe is overdue")

		p.Offer(conn)
		require.True(t, p.Withdraw(time.Second))
		time.AfterFunc(time.Millisecond, func() {
			assert.Nil(t, p.Take(t.Context()), "a second caller")
			p.Offer(conn)
		})
		require.NotNil(t, p.Take(t.Context()))
		require.Equal(t, time.Second+time.Millisecond, time.Since(began))
	})
}
