//go:build (amd64 || arm64) && !msan && !asan

package socket

import (
	"net"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// unusedConn is a net.Conn whose methods panic.
type unusedConn struct{ net.Conn }

// The calls are direct in every build of this file, also under the race detector.
func TestDirectIOBypassesTransport(t *testing.T) {
	d, _, server := directPair(t)
	buf := []byte{1}
	_, err := d.Write(unusedConn{}, buf)
	require.NoError(t, err)
	_, err = server.Write([]byte{2})
	require.NoError(t, err)
	_, err = d.Read(unusedConn{}, buf)
	require.NoError(t, err)
	require.Equal(t, []byte{2}, buf)
}

// As with package net, the race detector knows that a write happens before the read of its bytes.
func TestDirectIOSynchronizes(t *testing.T) {
	d, client, server := directPair(t)
	shared, done := 0, make(chan struct{})
	go func() { // ends after one response
		defer close(done)
		buf := make([]byte, 1)
		_, _ = server.Read(buf)
		shared++
		_, _ = server.Write(buf)
	}()
	buf := make([]byte, 1)
	shared++
	_, writeErr := d.Write(client, buf)
	_, readErr := d.Read(client, buf)
	shared++
	<-done
	require.NoError(t, writeErr)
	require.NoError(t, readErr)
	require.Equal(t, 3, shared)
}

// The race detector sees the kernel's use of a buffer. The race runs in a child process, which it fails.
func TestDirectIOBufferRaceIsReported(t *testing.T) {
	const variable = "ANYWRITER_TEST_RACING_CALL"
	if !longtest.Race {
		t.Skip("needs the race detector")
	}
	if call := os.Getenv(variable); call != "" {
		raceOnBuffer(t, call)
		return
	}
	for _, call := range []string{"read", "write"} {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), variable+"="+call, "GORACE=atexit_sleep_ms=0")
		out, _ := child.CombinedOutput()
		require.Contains(t, string(out), "WARNING: DATA RACE", call)
	}
}

func raceOnBuffer(t *testing.T, call string) {
	d, client, server := directPair(t)
	_, err := server.Write([]byte{1})
	require.NoError(t, err)
	buf, done := make([]byte, 1), make(chan struct{})
	go func() { // ends at once
		defer close(done)
		buf[0] = 2
	}()
	if call == "read" {
		_, _ = d.Read(client, buf)
	} else {
		_, _ = d.Write(client, buf)
	}
	<-done
}
