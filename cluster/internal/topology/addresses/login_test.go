package addresses

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
)

// A dial that wants no session, such as a cancel request's, says nothing about how long a
// server's logins take.
func TestCancelRequestIsNoLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const one = "10.0.0.1:1"
		n := new(Resolver)
		config := &pgconn.Config{Host: "bank.example", Port: 1}
		config.LookupFunc = func(context.Context, string) ([]string, error) { return []string{"10.0.0.1", "10.0.0.2"}, nil }
		n.Install(config, Config{})
		config.DialFunc = n.WrapDial(func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed })
		login := *config
		n.ConfigureLogin(&login)
		_, err := login.LookupFunc(t.Context(), "bank.example")
		require.NoError(t, err)
		for _, a := range n.known {
			a.server, a.identified, a.roleKnown = server{writable: true}, true, true
		}
		_, err = config.DialFunc(t.Context(), "tcp", one)
		require.ErrorIs(t, err, net.ErrClosed)
		time.Sleep(loginTimeout)
		require.False(t, n.known[one].avoided(time.Now()))
		_, err = login.DialFunc(t.Context(), "tcp", one)
		require.ErrorIs(t, err, net.ErrClosed)
		require.True(t, n.known[one].avoided(time.Now()))
	})
}
