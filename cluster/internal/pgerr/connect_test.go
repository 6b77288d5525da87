package pgerr

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"
)

// TestTextOfConnections holds that the reason is said without the user, the database and
// the address, and once if several attempts have failed for it.
func TestTextOfConnections(t *testing.T) {
	config, err := pgconn.ParseConfig("postgres://someone@127.0.0.1:1/somewhere?sslmode=prefer")
	require.NoError(t, err)
	config.DialFunc = func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("no route") }
	_, err = pgconn.ConnectConfig(t.Context(), config)
	require.ErrorContains(t, err, "somewhere")
	require.Equal(t, "dial error: no route", Text(err))
	require.Equal(t, "login: dial error: no route", Text(fmt.Errorf("login: %w", err)))
	var connect *pgconn.ConnectError
	require.ErrorAs(t, Short(err), &connect)
	require.EqualError(t, Short(fmt.Errorf(Prefix+"login: %w", err)), "login: dial error: no route")
	dials := 0
	config.DialFunc = func(context.Context, string, string) (net.Conn, error) {
		dials++
		return nil, fmt.Errorf("failure %d", dials)
	}
	_, err = pgconn.ConnectConfig(t.Context(), config)
	require.Equal(t, "dial error: failure 1", Text(err))
	config.LookupFunc = func(context.Context, string) ([]string, error) { return nil, errors.New("no such host") }
	config.Host = "absent"
	config.Fallbacks = nil
	_, err = pgconn.ConnectConfig(t.Context(), config)
	require.Equal(t, "hostname resolving error: no such host", Text(err))
	require.Equal(t, "no such table", Text(errors.New("no such table")))
}

func TestTextBeginsWithTheCause(t *testing.T) {
	config, err := pgconn.ParseConfig("postgres://someone@127.0.0.1:1/somewhere?sslmode=prefer")
	require.NoError(t, err)
	rejection, err := (&pgproto3.ErrorResponse{Severity: "FATAL", Code: "28P01", Message: "wrong password"}).Encode(nil)
	require.NoError(t, err)
	responses := [][]byte{[]byte("N"), rejection} // to the request for TLS, and to the login
	config.DialFunc = func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		response := responses[0]
		responses = responses[1:]
		go func() { // ends when the response has been read
			defer server.Close()
			_, _ = server.Read(make([]byte, 1024))
			_, _ = server.Write(response)
		}()
		return client, nil
	}
	_, err = pgconn.ConnectConfig(t.Context(), config)
	require.EqualError(t, Short(err), "FATAL: wrong password (SQLSTATE 28P01)")
	require.ErrorAs(t, Short(err), new(*pgconn.PgError))
}
