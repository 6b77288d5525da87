package reach

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
)

// TestCheck: one byte from the server proves that it lives, whatever it says; a
// connection that is accepted doesn't.
func TestCheck(t *testing.T) {
	reads := func(answer string) func(net.Conn) {
		return func(server net.Conn) {
			if _, err := server.Read(make([]byte, 1<<12)); err == nil {
				_, _ = io.WriteString(server, answer) // the client may be gone
			}
			server.Close()
		}
	}
	const none = 5 * time.Second // how long is waited in vain
	for name, c := range map[string]struct {
		dsn    string
		server func(net.Conn)
		lives  bool
		took   time.Duration
	}{
		"no encryption":      {"", reads("N"), true, 0},
		"encryption":         {"", reads("S"), true, 0},
		"an error":           {"", reads("E\x00\x00\x00\x05\x00"), true, 0},
		"hangs up":           {"", reads(""), false, 0},
		"hangs up at once":   {"", func(server net.Conn) { server.Close() }, false, 0},
		"frozen":             {"", func(server net.Conn) { _, _ = io.Copy(io.Discard, server) }, false, none},
		"frozen, reads not":  {"", func(net.Conn) {}, false, none},
		"refused":            {"", nil, false, 0},
		"TLS at once":        {"&sslmode=require&sslnegotiation=direct", reads("\x15\x03\x01\x00\x02\x02\x28"), true, 0},
		"TLS at once, mute":  {"&sslmode=require&sslnegotiation=direct", func(server net.Conn) { _, _ = io.Copy(io.Discard, server) }, false, none},
		"TLS on request":     {"&sslmode=require", reads("S"), true, 0},
		"TLS where possible": {"&sslmode=prefer", reads("N"), true, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dsn := "postgres://u@h/db?connect_timeout=1" + c.dsn
				if c.dsn == "" {
					dsn += "&sslmode=disable"
				}
				config, err := pgconn.ParseConfig(dsn)
				require.NoError(t, err)
				if config.TLSConfig != nil {
					config.TLSConfig.MinVersion = tls.VersionTLS12
				}
				config.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
				config.DialFunc = func(context.Context, string, string) (net.Conn, error) {
					if c.server == nil {
						return nil, syscall.ECONNREFUSED
					}
					client, server := net.Pipe()
					go c.server(server) // ends with the connection
					return client, nil
				}
				ctx, cancel := context.WithTimeout(t.Context(), none)
				defer cancel()
				began := time.Now()
				err = CheckAlive(ctx, config)
				require.Equal(t, c.lives, err == nil, "%v", err)
				require.Equal(t, c.took, time.Since(began))
			})
		})
	}
}
