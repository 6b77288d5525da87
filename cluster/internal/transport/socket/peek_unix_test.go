//go:build linux || darwin || freebsd || netbsd || openbsd || dragonfly

package socket

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestIsDead(t *testing.T) {
	_, client, server := pair(t)
	require.False(t, client.IsDead(false))
	require.False(t, client.Aborted())
	require.Zero(t, testing.AllocsPerRun(100, func() { client.IsDead(false) }))
	_, err := server.Write([]byte{'N', 0})
	require.NoError(t, err)
	require.Eventually(t, func() bool { return client.peekable() }, 20*time.Second, time.Millisecond)
	require.False(t, client.IsDead(false), "a notice is no farewell")
	require.True(t, client.IsDead(true), "under TLS it could be one")
	_, err = io.ReadFull(client, make([]byte, 2))
	require.NoError(t, err)
	_, err = server.Write([]byte{'E', 0})
	require.NoError(t, err)
	require.Eventually(t, func() bool { return client.IsDead(false) }, 20*time.Second, time.Millisecond, "a farewell")
	require.True(t, client.IsDead(true), "under TLS whatever comes unasked is one")
	_, err = io.ReadFull(client, make([]byte, 2))
	require.NoError(t, err)
	require.NoError(t, server.Close())
	require.Eventually(t, func() bool { return client.IsDead(true) }, 20*time.Second, time.Millisecond, "closed")
}

// peekable reports whether a byte waits to be read.
func (c *Conn) peekable() bool {
	c.IsDead(false)
	return c.peek.n > 0
}
