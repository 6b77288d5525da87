package topology

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/transport/dials"
	"github.com/anywriter/anywriter/cluster/internal/transport/socket"
	"github.com/anywriter/anywriter/health"
)

// The time of an answer is when its bytes came, however late that is asked for, unless
// they came before the statement was sent: with the answer of an earlier one.
func TestAnsweredAt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &Topology{clock: NewClock()}
		time.Sleep(time.Second)
		pulse := health.NewPulse()
		near, far := net.Pipe()
		dial := func(context.Context, string, string) (net.Conn, error) { return near, nil }
		conn, err := socket.NewSet(dial, dials.New(dials.Config{MaxConcurrent: 1}), pulse).Dial(t.Context(), "tcp", "n:1")
		require.NoError(t, err)
		sock := conn.(*socket.Conn)
		pooled := &Conn{Node: &Node{topology: c}, socket: sock, pulseBase: c.clock.At(pulse.Base())}
		require.Equal(t, c.clock.Nanos(), pooled.AnsweredAt(0), "nothing has come yet")

		started := c.clock.Nanos()
		time.Sleep(time.Millisecond)
		go far.Write([]byte("x")) // ends with the read
		_, err = sock.Read(make([]byte, 1))
		require.NoError(t, err)
		came := c.clock.Nanos()
		time.Sleep(time.Millisecond)
		require.Equal(t, came, pooled.AnsweredAt(started))
		require.Equal(t, c.clock.Nanos(), pooled.AnsweredAt(c.clock.Nanos()))
		require.NoError(t, sock.Close())
	})
}
