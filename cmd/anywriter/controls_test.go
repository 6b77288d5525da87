package main

import (
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
)

// refusing starts a server that refuses every login with a message.
func refusing(t *testing.T, message string) (addr string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var serving sync.WaitGroup
	t.Cleanup(func() { _ = listener.Close(); serving.Wait() })
	serving.Go(func() { // ends with the listener
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			backend := pgproto3.NewBackend(conn, conn)
			if _, err := backend.ReceiveStartupMessage(); err == nil {
				backend.Send(&pgproto3.ErrorResponse{Severity: "FATAL", Code: "28000", Message: message})
				_ = backend.Flush()
			}
			_ = conn.Close()
		}
	})
	return listener.Addr().String()
}

func TestNoCommandPrintsControlCharacters(t *testing.T) {
	const controls = "\x1b\a\r\b\x7f\u009b\u202e"
	t.Setenv(dsnVariable, drivertest.Patient("postgres://u@"+refusing(t, "marked"+controls+"\x9b")+"/d?sslmode=disable"))
	for _, line := range []string{"fence status", "fence install", "fence purge", "status", "status --json", "doctor"} {
		_, stdout, stderr := command(t, strings.Fields(line)...)
		require.Contains(t, stdout+stderr, "marked", line)
		require.False(t, strings.ContainsAny(stdout+stderr, controls), "%s: %q", line, stdout+stderr)
		require.NotContains(t, stdout+stderr, "\x9b", line)
	}
}
