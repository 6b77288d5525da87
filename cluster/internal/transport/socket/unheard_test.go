package socket

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/transport/dials"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// Each connection has had a response before the watch begins. The watch lasts for twice the limit.
func TestOnlyUnheardConnectionsThatWaitAreAborted(t *testing.T) {
	const limit = 10 * time.Second
	read := func(c *Conn) { _, _ = c.Read(make([]byte, 1)) }
	send := func(c *Conn) { _, _ = c.Write([]byte("?")) }
	answer := func(c *Conn, server net.Conn) {
		go func() { _, _ = server.Write([]byte("!")) }() // ends with the read
		read(c)
	}
	for name, c := range map[string]struct {
		use     func(c *Conn, server net.Conn)
		aborted bool
	}{
		"it is idle":                      {use: func(*Conn, net.Conn) {}},
		"it has sent a request":           {use: func(c *Conn, _ net.Conn) { send(c) }, aborted: true},
		"it awaits the rest of its rows":  {use: func(c *Conn, _ net.Conn) { read(c) }, aborted: true},
		"it begins to wait a little late": {use: func(c *Conn, _ net.Conn) { virtualtime.Sleep(limit / 2); send(c) }, aborted: true},
		"it has waited only briefly":      {use: func(c *Conn, _ net.Conn) { virtualtime.Sleep(limit * 3 / 2); send(c) }},
		"it waits after a new response": {use: func(c *Conn, server net.Conn) {
			virtualtime.Sleep(limit / 2)
			answer(c, server)
			send(c)
			read(c)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, server := net.Pipe()
				go func() { _, _ = io.Copy(io.Discard, server) }() // ends with the connection
				dial := func(context.Context, string, string) (net.Conn, error) { return client, nil }
				set := NewSet(dial, dials.New(dials.Config{MaxConcurrent: 1}), health.NewPulse())
				dialed, err := set.Dial(t.Context(), "tcp", "server")
				require.NoError(t, err)
				conn := dialed.(*Conn)
				defer conn.Close()
				answer(conn, server)

				unheard := set.WatchUnheard()
				go c.use(conn, server) // ends with the connection
				for end := time.Now().Add(2 * limit); time.Now().Before(end); virtualtime.Sleep(time.Second) {
					unheard.AbortWaiting(limit, "stranded")
				}
				require.Equal(t, c.aborted, conn.Aborted())
			})
		})
	}
}
