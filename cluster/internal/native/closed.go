package native

import (
	"context"
	"io"
	"net"
	"strings"

	"github.com/jackc/pgx/v5"
)

// ClosedConn returns a connection on which every statement fails, for methods that can't
// return an error. pgx makes connections only by a login, so one is played in memory. The
// result is nil if pgx refuses the PG… environment variables.
func ClosedConn() *pgx.Conn {
	const authenticationOK, readyForQuery = "R\x00\x00\x00\x08\x00\x00\x00\x00", "Z\x00\x00\x00\x05I"
	config, err := pgx.ParseConfig("host=localhost port=5432 sslmode=disable sslnegotiation=postgres sslrootcert='' " +
		"channel_binding=disable require_auth=none target_session_attrs=any connect_timeout=0")
	if err != nil {
		return nil
	}
	config.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	config.DialFunc = func(context.Context, string, string) (net.Conn, error) {
		unused, _ := net.Pipe()
		return playback{unused, strings.NewReader(authenticationOK + readyForQuery)}, nil
	}
	conn, err := pgx.ConnectConfig(context.Background(), config)
	if err != nil {
		return nil
	}
	_ = conn.Close(context.Background()) // a playback can't fail
	return conn
}

// playback is a connection with fixed answers.
type playback struct {
	net.Conn
	answers io.Reader
}

// Read returns the answers.
func (p playback) Read(b []byte) (int, error) { return p.answers.Read(b) }

// Write discards b.
func (playback) Write(b []byte) (int, error) { return len(b), nil }
