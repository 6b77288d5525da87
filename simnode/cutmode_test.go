package simnode_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// TestCutModes checks what a client reads after each kind of cut, in each mode.
func TestCutModes(t *testing.T) {
	inBothModes(t, func(t *testing.T, sim *simnode.Sim) {
		testCutModes(t, sim, sim.Dial)
		t.Run("Serve", func(t *testing.T) { testCutModes(t, sim, dialThroughServe(t, sim)) })
	})
	t.Run("in memory", func(t *testing.T) {
		simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) { testCutModes(t, sim, sim.Dial) })
	})
}

// dialThroughServe returns a function that dials a listener whose connections go to Node.Serve.
func dialThroughServe(t *testing.T, sim *simnode.Sim) pgconn.DialFunc {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var served sync.WaitGroup
	t.Cleanup(func() { _ = listener.Close(); served.Wait() })
	served.Go(func() { // ends with the listener
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			served.Go(func() { assert.NoError(t, sim.Node(1).Serve(t.Context(), conn, "")) }) // ends with the test
		}
	})
	return func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, listener.Addr().String())
	}
}

func testCutModes(t *testing.T, sim *simnode.Sim, dial pgconn.DialFunc) {
	type messages = []pgproto3.FrontendMessage
	const insert, begin = "insert into t values (7), (8) returning id", "begin; insert into t values (7), (8)"
	simple := func(sql string) messages { return messages{&pgproto3.Query{String: sql}} }
	extended := func(sql string) messages {
		return messages{&pgproto3.Parse{Query: sql}, &pgproto3.Bind{}, &pgproto3.Describe{ObjectType: 'P'}, &pgproto3.Execute{}, &pgproto3.Sync{}}
	}
	atStatement := func(a hook.Action) hook.Set {
		return hook.Set{Before: func(context.Context, hook.Statement) hook.Action { return a }}
	}
	beforeCommit := func(a hook.Action) hook.Set {
		return hook.Set{BeforeCommit: func(context.Context, hook.Session) hook.Action { return a }}
	}
	afterCommit := func(a hook.Action) hook.Set {
		return hook.Set{AfterCommit: func(hook.Session, hook.Commit) hook.Action { return a }}
	}
	truth := simbed.Connect(t, sim, 2)
	run := func(setup string, send messages, set hook.Set, wantRows int, name string) (kinds, ending string) {
		simbed.Exec(t, truth, "delete from t")
		config, err := pgconn.ParseConfig(toNode(sim, 1))
		require.NoError(t, err)
		config.DialFunc = dial
		conn, err := pgconn.ConnectConfig(t.Context(), config)
		require.NoError(t, err)
		require.NoError(t, conn.Exec(t.Context(), setup).Close())
		require.NoError(t, conn.SyncConn(t.Context())) // after a slow write, pgx may still be reading
		raw, err := conn.Hijack()
		require.NoError(t, err)
		defer raw.Conn.Close()
		set.Close = func(hook.Session, hook.End) {} // the client then notices the cut after the rollback
		undo := sim.Intercept(set)
		kinds, ending = readUntilCut(t, raw.Conn, send)
		undo()
		require.Equal(t, wantRows, count(t, truth), name)
		return kinds, ending
	}

	for _, c := range []struct {
		name, setup string
		send        messages
		acks        string // the responses that precede the result
		result      string // the part of the result that CutWithin sends; "" skips that cut
	}{
		{name: "Query", send: simple(insert), result: "TD"},
		{name: "Execute", send: extended(insert), acks: "12T", result: "D"},
		{name: "COMMIT", setup: begin, send: simple("commit")},
		{name: "bound COMMIT", setup: begin, send: extended("commit"), acks: "12n"},
	} {
		for _, at := range []struct {
			name string
			set  func(hook.Action) hook.Set
			cut  hook.Cut
			rows int
		}{
			{"before the statement", atStatement, hook.CutBefore, 0},
			{"after the statement", atStatement, hook.CutAfter, 2},
			{"within the result", atStatement, hook.CutWithin, 2},
			{"before the commit", beforeCommit, hook.CutBefore, 0},
			{"after the commit, by BeforeCommit", beforeCommit, hook.CutAfter, 2},
			{"after the commit", afterCommit, hook.CutAfter, 2},
		} {
			want := map[hook.CutMode]string{hook.CutByReset: " reset", hook.CutByClose: " EOF", hook.CutByShutdown: c.acks + "E EOF"}
			if at.cut == hook.CutWithin {
				if c.result == "" {
					continue
				}
				got := c.acks + c.result
				want = map[hook.CutMode]string{hook.CutByReset: got + " EOF", hook.CutByClose: got + " EOF", hook.CutByShutdown: got + "E EOF"}
			}
			for mode, want := range want {
				name := fmt.Sprintf("%s, %s, mode %d", c.name, at.name, mode)
				kinds, ending := run(c.setup, c.send, at.set(hook.Action{Cut: at.cut, CutMode: mode, Rows: 1}), at.rows, name)
				if mode != hook.CutByShutdown && at.cut != hook.CutWithin {
					kinds = strings.TrimPrefix(kinds, "1") // a node in front of PostgreSQL may have sent ParseComplete
				}
				assert.Equal(t, want, kinds+" "+ending, name)
			}
		}
	}

	// The client writes more than the sockets hold before it reads.
	pipeline := simple(insert)
	for range 128 {
		pipeline = append(pipeline, simple("select '"+strings.Repeat("x", 64<<10)+"'")...)
	}
	for mode, want := range map[hook.CutMode]string{hook.CutByClose: " EOF", hook.CutByShutdown: "E EOF"} {
		kinds, ending := run("", pipeline, atStatement(hook.Action{Cut: hook.CutAfter, CutMode: mode}), 2, "pipeline")
		assert.Equal(t, want, kinds+" "+ending, "pipeline")
	}

	// A result that has overflowed the buffer ends with a whole row.
	long := simple("insert into t values (7), (8) returning repeat('x', 50000)")
	kinds, ending := run("", long, afterCommit(hook.Action{Cut: hook.CutAfter, CutMode: hook.CutByShutdown}), 2, "long result")
	assert.Regexp(t, "^(TD+)?E EOF$", kinds+" "+ending)
}

// readUntilCut sends messages, and returns the kinds of the responses and how the connection ends.
// An ErrorResponse must be that of a shutdown.
func readUntilCut(t *testing.T, conn net.Conn, send []pgproto3.FrontendMessage) (kinds, ending string) {
	require.NoError(t, conn.SetDeadline(time.Now().Add(20*time.Second)))
	front := pgproto3.NewFrontend(conn, conn)
	for _, m := range send {
		front.Send(m)
	}
	require.NoError(t, front.Flush())
	for {
		m, err := front.Receive()
		switch {
		case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
			return kinds, "EOF"
		case errors.Is(err, syscall.ECONNRESET):
			return kinds, "reset"
		case err != nil:
			return kinds, err.Error()
		}
		if e, ok := m.(*pgproto3.ErrorResponse); ok {
			require.Equal(t, "FATAL 57P01 terminating connection due to administrator command", e.Severity+" "+e.Code+" "+e.Message)
		}
		encoded, _ := m.Encode(nil)
		kinds += string(encoded[:1])
	}
}
