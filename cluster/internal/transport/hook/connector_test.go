package hook

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"
)

// loginServer is a server in memory that lets clients in by their user's name.
type loginServer struct {
	letIn map[string]bool
	mu    sync.Mutex // guards asked
	asked []string
	code  string // of a refusal
}

func (d *loginServer) serve(conn net.Conn) {
	defer conn.Close()
	backend := pgproto3.NewBackend(conn, conn)
	msg, err := backend.ReceiveStartupMessage()
	if err != nil {
		return
	}
	user := msg.(*pgproto3.StartupMessage).Parameters["user"]
	d.mu.Lock()
	d.asked = append(d.asked, user)
	d.mu.Unlock()
	if !d.letIn[user] {
		backend.Send(&pgproto3.ErrorResponse{Severity: "FATAL", SeverityUnlocalized: "FATAL", Code: d.code, Message: "no"})
		_ = backend.Flush() // the client may have gone
		return
	}
	backend.Send(&pgproto3.AuthenticationOk{})
	backend.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
	for backend.Flush() == nil {
		if _, err := backend.Receive(); err != nil {
			return
		}
	}
}

// config leads to the door. It must be used in a bubble, which waits for the
// server's goroutines.
func (d *loginServer) config(t *testing.T) *pgx.ConnConfig {
	config, err := pgx.ParseConfig("postgres://first@door:1/x?sslmode=disable")
	require.NoError(t, err)
	config.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	config.DialFunc = func(_ context.Context, _, addr string) (net.Conn, error) {
		require.Equal(t, "door:1", addr)
		ours, theirs := net.Pipe()
		go d.serve(theirs) // ends with its connection
		return ours, nil
	}
	return config
}

// A credential that the server refuses is asked for once more, and Before is told
// why; a dial that succeeds makes up for it.
func TestConnectRefreshesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		door := &loginServer{letIn: map[string]bool{"second": true}, code: "28P01"}
		var told []error
		names := []string{"first", "second", "third", "fourth", "fifth"}
		d := &Connector{Before: func(ctx context.Context, config *pgx.ConnConfig) error {
			config.User = names[len(told)]
			told = append(told, LastAuthError(ctx))
			return nil
		}}
		conn, err := d.Connect(t.Context(), door.config(t), nil)
		require.NoError(t, err)
		require.NoError(t, conn.Close(t.Context()))
		require.Equal(t, []string{"first", "second"}, door.asked)
		require.NoError(t, told[0])
		require.ErrorContains(t, told[1], "28P01")

		// The next two are refused, and that was it.
		_, err = d.Connect(t.Context(), door.config(t), nil)
		require.ErrorContains(t, err, "28P01")
		require.Equal(t, []string{"first", "second", "third", "fourth"}, door.asked)
		require.NoError(t, told[2], "the success has made up for the refusal")
		require.ErrorContains(t, told[3], "28P01")
		require.False(t, d.ShouldRefreshCredential(err), "Before has been told")
		time.Sleep(time.Second)
	})
}

// What isn't about the credential, and a Dialer without Before, refresh nothing.
func TestConnectRefreshesNothingElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		before := func(context.Context, *pgx.ConnConfig) error { return nil }
		for code, hooks := range map[string]Hooks{"53300": {Before: before}, "28P01": {}} {
			door := &loginServer{code: code}
			d := &Connector{Hooks: hooks}
			_, err := d.Connect(t.Context(), door.config(t), nil)
			require.ErrorContains(t, err, code)
			require.Len(t, door.asked, 1)
		}
		boom := errors.New("boom")
		door := &loginServer{}
		d := &Connector{Before: func(context.Context, *pgx.ConnConfig) error { return boom }}
		_, err := d.Connect(t.Context(), door.config(t), nil)
		require.ErrorIs(t, err, boom)
		require.Empty(t, door.asked)
	})
}

// A pool's dials go through the hooks, and what becomes of them is noted.
func TestPoolHooks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		door := &loginServer{letIn: map[string]bool{"second": true}, code: "28000"}
		user := "first"
		var told []error
		boom := errors.New("boom")
		var after error
		d := &Connector{
			Before: func(ctx context.Context, config *pgx.ConnConfig) error {
				config.User = user
				told = append(told, LastAuthError(ctx))
				return nil
			},
			After: func(context.Context, *pgx.Conn) error { return after },
		}
		dial := func() (*pgx.Conn, error) {
			config := door.config(t)
			ended, err := d.Prepare(t.Context(), config)
			require.NoError(t, err)
			conn, err := pgx.ConnectConfig(t.Context(), config)
			return conn, ended(err)
		}
		_, err := dial()
		require.ErrorContains(t, err, "28000")
		require.True(t, d.ShouldRefreshCredential(err))
		_, err = dial()
		require.ErrorContains(t, err, "28000")
		require.False(t, d.ShouldRefreshCredential(err))
		user = "second"
		conn, err := dial()
		require.NoError(t, err)
		require.Equal(t, []bool{false, true, true}, []bool{told[0] != nil, told[1] != nil, told[2] != nil})

		after = boom
		require.ErrorIs(t, d.AfterConnect(t.Context(), conn), boom)
		after = nil
		require.NoError(t, d.AfterConnect(t.Context(), conn))
		require.NoError(t, conn.Close(t.Context()))
	})
}

// Only a server's refusal of a dial is about the credential.
func TestIsAuthError(t *testing.T) {
	door := func(code string) (err error) {
		synctest.Test(t, func(t *testing.T) {
			_, err = (&Connector{}).Connect(t.Context(), (&loginServer{code: code}).config(t), nil)
		})
		return err
	}
	require.True(t, isAuthError(door("28P01")))
	require.True(t, isAuthError(door("28000")))
	require.False(t, isAuthError(door("57P03")))
	require.False(t, isAuthError(&pgconn.PgError{Code: "28P01"}), "a statement's error, SET ROLE for example")
	require.False(t, isAuthError(errors.New("28P01")))
	require.False(t, isAuthError(nil))
}

// Outside the bubble, where there is a monotonic clock.
func TestWaitTrackerIsMonotonic(t *testing.T) {
	held := &WaitTracker{}
	held.Begin()
	held.End()
	require.Contains(t, held.LastWait().String(), " m=", "it goes by the wall clock, which may be set back")
}

// Held tells until when Before was waited for, while it is and afterwards.
func TestWaitTracker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var none *WaitTracker
		none.Begin()
		none.End()
		held := &WaitTracker{}
		require.True(t, held.LastWait().IsZero())
		door := &loginServer{letIn: map[string]bool{"first": true}}
		d := &Connector{Before: func(context.Context, *pgx.ConnConfig) error {
			time.Sleep(time.Second)
			require.Equal(t, time.Now(), held.LastWait().In(time.Now().Location()))
			return nil
		}}
		began := time.Now()
		conn, err := d.Connect(t.Context(), door.config(t), held)
		require.NoError(t, err)
		require.NoError(t, conn.Close(t.Context()))
		time.Sleep(time.Second)
		require.Equal(t, time.Second, held.LastWait().Sub(began))

		held = &WaitTracker{}
		conn, err = (&Connector{}).Connect(t.Context(), door.config(t), held)
		require.NoError(t, err)
		require.NoError(t, conn.Close(t.Context()))
		require.True(t, held.LastWait().IsZero(), "without a hook nothing is waited for")
	})
}
