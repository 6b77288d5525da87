package simnode_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// TestIntercept holds the seam to its contract, with clients that come by TCP.
func TestIntercept(t *testing.T) {
	inBothModes(t, func(t *testing.T, sim *simnode.Sim) {
		truth := simbed.Connect(t, sim, 2)
		for name, run := range map[string]func(*testing.T, *seamBed){
			"calls":           seamCalls,
			"endings":         seamEndings,
			"exec modes":      seamExecModes,
			"arguments":       seamArguments,
			"samples":         seamSamples,
			"batch":           seamBatch,
			"actions":         seamActions,
			"commits":         seamCommits,
			"cut within":      seamCutWithin,
			"copy":            seamCopy,
			"Flush":           seamFlush,
			"cancel":          seamCancel,
			"psql":            seamPsql,
			"Serve":           seamServe,
			"several sets":    seamSeveralSets,
			"locks are freed": seamLocksAreFreed,
		} {
			t.Run(name, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
				defer cancel()
				simbed.Exec(t, truth, "delete from t")
				run(t, &seamBed{t: t, ctx: ctx, sim: sim, truth: truth})
			})
		}
	})
}

// seamBed is a cluster whose node 1 is watched and struck. truth is connected to node 2.
type seamBed struct {
	t     *testing.T
	ctx   context.Context
	sim   *simnode.Sim
	truth *pgx.Conn
}

func (b *seamBed) dsn() string { return toNode(b.sim, 1) }

func (b *seamBed) connect() *pgx.Conn { return connectTo(b.t, b.dsn()) }

func (b *seamBed) intercept(set hook.Set) simnode.Undo {
	undo := b.sim.Intercept(set)
	b.t.Cleanup(undo)
	return undo
}

// strike answers for the statements of node 1 that contain a text.
func (b *seamBed) strike(text string, action hook.Action) simnode.Undo {
	return b.intercept(hook.Set{Before: func(_ context.Context, s hook.Statement) hook.Action {
		if s.Node != 1 || !strings.Contains(s.SQL, text) {
			return hook.Action{}
		}
		return action
	}})
}

// seamLog has a line for each call about one session.
type seamLog struct {
	closed chan struct{}

	mu    sync.Mutex
	lines []string
}

// take gives the lines since the last call that begin with one of the words, or all.
func (l *seamLog) take(words ...string) (lines []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.lines {
		if word, _, _ := strings.Cut(line, " "); len(words) == 0 || strings.Contains(strings.Join(words, " "), word) {
			lines = append(lines, line)
		}
	}
	l.lines = nil
	return lines
}

// watch logs the calls about a session. Without all, its set only observes.
func (b *seamBed) watch(pid uint32, all bool) *seamLog {
	l := &seamLog{closed: make(chan struct{})}
	add := func(s hook.Session, format string, args ...any) hook.Action {
		l.mu.Lock()
		defer l.mu.Unlock()
		if s.PID == pid {
			l.lines = append(l.lines, fmt.Sprintf(format, args...))
		}
		return hook.Action{}
	}
	set := hook.Set{
		After: func(s hook.Statement, r hook.Result) {
			var args []string
			if s.Args != nil {
				for _, v := range s.Args() {
					args = append(args, map[bool]string{false: v.Text, true: "NULL"}[v.Null])
				}
			}
			add(s.Session, "after %c %s %v: %s%s, %d rows%s", s.Status, s.SQL, args, r.Tag, r.Code, r.Rows, map[bool]string{true: ", cut"}[r.Cut])
		},
		Idle: func(s hook.Session, status hook.Status) { add(s, "idle %c", status) },
		Close: func(s hook.Session, end hook.End) {
			if add(s, "close %c %v", end.Status, end.Cut); s.PID == pid {
				close(l.closed)
			}
		},
	}
	if all {
		set.Arrive = func(_ context.Context, s hook.Session, sql string) { add(s, "arrive %s", sql) }
		set.Before = func(_ context.Context, s hook.Statement) hook.Action { return add(s.Session, "before %s", s.SQL) }
		set.BeforeCommit = func(_ context.Context, s hook.Session) hook.Action { return add(s, "commits") }
		set.AfterCommit = func(s hook.Session, c hook.Commit) hook.Action { return add(s, "committed%s", c.Code) }
	}
	b.intercept(set)
	return l
}

func (b *seamBed) await(done <-chan struct{}) {
	b.t.Helper()
	select {
	case <-done:
	case <-b.ctx.Done():
		b.t.Fatal("it hangs")
	}
}

// eitherWay runs a test with a set that only observes, and with one that has every call.
func (b *seamBed) eitherWay(run func(conn *pgx.Conn, log *seamLog)) {
	for _, all := range []bool{false, true} {
		b.t.Logf("with every call: %v", all)
		simbed.Exec(b.t, b.truth, "delete from t")
		conn := b.connect()
		run(conn, b.watch(conn.PgConn().PID(), all))
	}
}

func seamCalls(t *testing.T, b *seamBed) {
	conn := b.connect()
	log := b.watch(conn.PgConn().PID(), true)
	simple := func(sql string) { simbed.Exec(t, conn, sql) }
	extended := func(sql string, args ...any) {
		simbed.Exec(t, conn, sql, append([]any{pgx.QueryExecModeExec}, args...)...)
	}

	const one, some = "insert into t values (1)", "insert into t values ($1)"
	simple(one)
	require.Equal(t, []string{"arrive " + one, "before " + one, "commits", "committed", "after I " + one + " []: INSERT 0 1, 0 rows", "idle I"}, log.take())
	extended(some, 2)
	require.Equal(t, []string{"arrive " + some, "arrive " + some, "before " + some, "after I " + some + " [2]: INSERT 0 1, 0 rows", "commits", "committed", "idle I"}, log.take())
	for i, run := range []func(string){simple, func(sql string) {
		require.NoError(t, conn.PgConn().ExecParams(b.ctx, sql, nil, nil, nil, nil).Read().Err)
	}} {
		run("begin")
		extended(some, 3+i)
		run("COMMIT")
		require.Equal(t, []string{
			"before begin", "after I begin []: BEGIN, 0 rows", "idle T",
			"before " + some, fmt.Sprintf("after T %s [%d]: INSERT 0 1, 0 rows", some, 3+i), "idle T",
			"before COMMIT", "commits", "committed", "after T COMMIT []: COMMIT, 0 rows", "idle I",
		}, log.take("before", "after", "idle", "commits", "committed"))
	}
	simple("select 1; select * from t")
	require.NoError(t, conn.Ping(b.ctx))
	require.Equal(t, []string{
		"before select 1; select * from t", "after I select 1; select * from t []: SELECT 4, 5 rows", "after I -- ping []: , 0 rows",
	}, log.take("before", "after", "commits"))
	simple("begin")
	log.take()
	require.NoError(t, conn.Close(b.ctx))
	b.await(log.closed)
	require.Equal(t, []string{"close T false"}, log.take())
}

func seamEndings(t *testing.T, b *seamBed) {
	b.eitherWay(func(conn *pgx.Conn, log *seamLog) {
		want := func(lines ...string) { t.Helper(); require.Equal(t, lines, log.take("after", "idle", "close")) }
		bind := func(sql, arg string) error {
			return conn.PgConn().ExecParams(b.ctx, sql, [][]byte{[]byte(arg)}, nil, nil, nil).Read().Err
		}
		simbed.Fails(t, conn, "42601", "selec")
		want("after I selec []: 42601, 0 rows", "idle I")
		simbed.Fails(t, conn, "42P01", "select $1 from nowhere", 1)
		want("after I select $1 from nowhere []: 42P01, 0 rows", "idle I")
		simbed.ServerError(t, bind("select $1::int", "x"), "22P02")
		require.Regexp(t, `^after I select \$1::int \[x?\]: 22P02, 0 rows idle I$`, strings.Join(log.take("after", "idle"), " "))
		simbed.ServerError(t, conn.PgConn().ExecPrepared(b.ctx, "unknown", nil, nil, nil).Read().Err, "26000")
		want("after I  []: 26000, 0 rows", "idle I")

		simbed.Exec(t, conn, "begin; insert into t values (1)")
		log.take()
		simbed.ServerError(t, bind("insert into t values ($1)", "1"), "23505")
		want("after T insert into t values ($1) [1]: 23505, 0 rows", "idle E")
		simbed.Fails(t, conn, "25P02", "select 1")
		want("after E select 1 []: 25P02, 0 rows", "idle E")
		simbed.ServerError(t, bind("select $1::int", "1"), "25P02")
		want("after E select $1::int []: 25P02, 0 rows", "idle E")
		simbed.Exec(t, conn, "commit")
		want("after E commit []: ROLLBACK, 0 rows", "idle I")

		const suicide = "select pg_terminate_backend(pg_backend_pid()), pg_sleep(10)"
		simbed.Fails(t, conn, "57P01", suicide)
		b.await(log.closed)
		want("after I "+suicide+" []: 57P01, 0 rows", "idle I", "close I false")
	})
}

var execModes = []pgx.QueryExecMode{
	pgx.QueryExecModeCacheStatement, pgx.QueryExecModeCacheDescribe, pgx.QueryExecModeDescribeExec, pgx.QueryExecModeExec, pgx.QueryExecModeSimpleProtocol,
}

func seamExecModes(t *testing.T, b *seamBed) {
	b.eitherWay(func(conn *pgx.Conn, log *seamLog) {
		for _, mode := range append(execModes, execModes...) {
			simbed.Exec(t, conn, "/* name */ select generate_series(1, $1::int)", mode, 3)
			lines := log.take("after")
			require.Len(t, lines, 1, mode)
			require.Regexp(t, `^after I /\* name \*/ select .*3.*: SELECT 3, 3 rows$`, lines[0], mode)
		}
	})
}

func seamArguments(t *testing.T, b *seamBed) {
	b.eitherWay(func(conn *pgx.Conn, log *seamLog) {
		simbed.Exec(t, conn, "set timezone = 'Asia/Tokyo'")
		at := time.Date(2024, 2, 29, 1, 2, 3, 4000, time.UTC)
		simbed.Exec(t, conn, "select $1::int8, $2::bool, $3::float8, $4::text, $5::bytea, $6::timestamptz, $7::date, $8::uuid, $9::numeric, $10::int[], $11::int2",
			-7, true, 1.5, "é", []byte{1, 255}, at, at, [16]byte{15: 1}, 12.25, []int32{1, 2}, nil)
		require.Contains(t, log.take("after")[1], `[-7 t 1.5 é \x01ff 2024-02-29 01:02:03.000004+00 2024-02-29 00000000-0000-0000-0000-000000000001 12.25 {1,2} NULL]`)
	})
}

func seamBatch(t *testing.T, b *seamBed) {
	const insert = "insert into t values ($1)"
	batch := func(conn *pgx.Conn, ids ...int) error {
		var batch pgx.Batch
		for _, id := range ids {
			batch.Queue(insert, id)
		}
		return conn.SendBatch(b.ctx, &batch).Close()
	}
	after := func(id int, end string) string { return fmt.Sprintf("after I %s [%d]: %s, 0 rows", insert, id, end) }
	b.eitherWay(func(conn *pgx.Conn, log *seamLog) {
		require.NoError(t, batch(conn, 1, 2))
		require.Equal(t, []string{after(1, "INSERT 0 1"), after(2, "INSERT 0 1")}, log.take("after"))
		simbed.ServerError(t, batch(conn, 3, 1, 4), "23505")
		require.Equal(t, []string{after(3, "INSERT 0 1"), after(1, "23505"), "idle I"}, log.take("after", "idle"))
		require.Equal(t, 2, count(t, b.truth))
	})

	conn := b.connect()
	require.NoError(t, batch(conn, 5))
	log := b.watch(conn.PgConn().PID(), true)
	simbed.ServerError(t, batch(conn, 6, 1, 7), "23505")
	require.Equal(t, []string{
		"arrive " + insert, "before " + insert, after(6, "INSERT 0 1"), "arrive " + insert, "before " + insert, after(1, "23505"), "idle I",
	}, log.take(), "one statement after the other, and none that is skipped")
}

func seamActions(t *testing.T, b *seamBed) {
	const insert = "insert into t values ($1) returning id"
	for id, mode := range execModes {
		for _, c := range []struct {
			action hook.Action
			code   string
			rows   int
			ending string
		}{
			{hook.Action{Code: "53100"}, "53100", 0, "53100, 0 rows idle I"},
			{hook.Action{Code: "nonsense"}, "XX000", 0, "XX000, 0 rows idle I"},
			{hook.Action{Code: "57P01"}, "57P01", 0, "57P01, 0 rows idle I close I false"},
			{hook.Action{Cut: hook.CutBefore}, "", 0, ": , 0 rows, cut idle I close I true"},
			{hook.Action{Cut: hook.CutAfter}, "", 1, "INSERT 0 1, 1 rows, cut idle I close I true"},
			{hook.Action{Cut: hook.CutWithin, Rows: 1}, "", 1, "INSERT 0 1, 1 rows, cut idle I close I true"},
			{hook.Action{Cut: hook.CutAfter, Code: "53100"}, "", 0, "53100, 0 rows, cut idle I close I true"},
		} {
			conn := b.connect()
			log, undo := b.watch(conn.PgConn().PID(), id%2 == 0), b.strike("insert", c.action)
			_, err := conn.Exec(b.ctx, insert, mode, id)
			undo()
			require.Error(t, err, "%v %+v", mode, c.action)
			require.NoError(t, b.ctx.Err())
			require.Equal(t, c.code, simbed.CodeOf(err), "%v %+v", mode, c.action)
			if conn.IsClosed() {
				b.await(log.closed)
			}
			got := strings.Join(log.take("after", "idle", "close"), " ")
			require.True(t, strings.HasSuffix(got, c.ending), "%v %+v: %s", mode, c.action, got)
			tag, err := b.truth.Exec(b.ctx, "delete from t")
			require.NoError(t, err)
			require.EqualValues(t, c.rows, tag.RowsAffected(), "%v %+v", mode, c.action)
		}
	}
}

func seamCommits(t *testing.T, b *seamBed) {
	ways := map[string]func(*pgx.Conn) error{
		"Query": func(c *pgx.Conn) error { _, err := c.Exec(b.ctx, "insert into t values (1)"); return err },
		"Sync":  func(c *pgx.Conn) error { _, err := c.Exec(b.ctx, "insert into t values ($1)", 1); return err },
		"COMMIT": func(c *pgx.Conn) error {
			simbed.Exec(t, c, "begin; insert into t values (1)")
			_, err := c.Exec(b.ctx, "commit")
			return err
		},
		"bound COMMIT": func(c *pgx.Conn) error {
			simbed.Exec(t, c, "begin; insert into t values (1)")
			return c.PgConn().ExecParams(b.ctx, "commit", nil, nil, nil, nil).Read().Err
		},
	}
	for name, commit := range ways {
		for _, c := range []struct {
			before, after hook.Action
			code          string
			rows          int
		}{
			{before: hook.Action{Code: "40001"}, code: "40001"},
			{before: hook.Action{Code: "57P01"}, code: "57P01"},
			{before: hook.Action{Cut: hook.CutBefore}},
			{before: hook.Action{Cut: hook.CutAfter}, rows: 1},
			{after: hook.Action{Cut: hook.CutAfter}, rows: 1},
		} {
			conn := b.connect()
			log := b.watch(conn.PgConn().PID(), false)
			undo := b.intercept(hook.Set{
				BeforeCommit: func(context.Context, hook.Session) hook.Action { return c.before },
				AfterCommit:  func(hook.Session, hook.Commit) hook.Action { return c.after },
			})
			err := commit(conn)
			undo()
			require.Error(t, err, "%s %+v", name, c)
			require.Equal(t, c.code, simbed.CodeOf(err), "%s %+v", name, c)
			require.Equal(t, c.code != "40001", conn.IsClosed(), "%s %+v", name, c)
			_ = conn.Close(b.ctx)
			b.await(log.closed)
			got := strings.Join(log.take(), " ")
			require.True(t, strings.HasSuffix(got, fmt.Sprint("idle I close I ", c.code == "")), "%s %+v: %s", name, c, got)
			if name != "Sync" {
				require.Contains(t, got, map[bool]string{true: "rows, cut idle", false: c.code + ", 0 rows idle"}[c.code == ""], "%s %+v", name, c)
			}
			require.Equal(t, c.rows, count(t, b.truth), "%s %+v", name, c)
			simbed.Exec(t, b.truth, "delete from t")
		}
	}
}

func seamCutWithin(t *testing.T, b *seamBed) {
	for i, mode := range execModes {
		for _, c := range []struct{ has, allowed int }{{5, 0}, {5, 2}, {2, 2}, {2, 9}, {0, 1}, {9000, 6000}} {
			conn := b.connect()
			b.watch(conn.PgConn().PID(), i%2 == 0)
			undo := b.strike("generate", hook.Action{Cut: hook.CutWithin, Rows: c.allowed})
			rows, _ := conn.Query(b.ctx, "select generate_series(1, $1::int)", mode, c.has)
			got := 0
			for rows.Next() {
				got++
			}
			undo()
			require.Equal(t, min(c.has, c.allowed), got, "%v %+v", mode, c)
			require.Error(t, rows.Err())
			require.Empty(t, simbed.CodeOf(rows.Err()))
			require.Empty(t, rows.CommandTag().String())
		}
	}

	// A client that has sent more, and reads late, still gets its rows.
	b.strike("generate", hook.Action{Cut: hook.CutWithin, Rows: 2})
	b.strike("insert", hook.Action{Cut: hook.CutWithin, Rows: 2})
	long := &pgproto3.Query{String: "select '" + strings.Repeat("x", 100_000) + "'"}
	require.Equal(t, "TDD", b.converse(&pgproto3.Query{String: "select generate_series(1, 5)"}, long))
	require.Equal(t, "TD", b.converse(&pgproto3.Query{String: "select generate_series(1, 1); select 2"}))
	require.Equal(t, "12", b.converse(
		&pgproto3.Parse{Query: "insert into t values (1)"}, &pgproto3.Bind{}, &pgproto3.Execute{},
		&pgproto3.Parse{Query: "select 1"}, &pgproto3.Bind{}, &pgproto3.Execute{}, &pgproto3.Sync{}), "the next statement's rows don't count")
}

// converse sends messages on a new connection, waits until the node has closed the session, and
// gives the kinds of the answers.
func (b *seamBed) converse(messages ...pgproto3.FrontendMessage) (kinds string) {
	raw, err := b.connect().PgConn().Hijack()
	require.NoError(b.t, err)
	defer raw.Conn.Close()
	log := b.watch(raw.PID, false)
	for _, m := range messages {
		raw.Frontend.Send(m)
	}
	require.NoError(b.t, raw.Frontend.Flush())
	b.await(log.closed)
	for {
		m, err := raw.Frontend.Receive()
		if err != nil {
			return kinds
		}
		encoded, _ := m.Encode(nil)
		kinds += string(encoded[:1])
	}
}

func seamCopy(t *testing.T, b *seamBed) {
	b.eitherWay(func(conn *pgx.Conn, log *seamLog) {
		_, err := conn.PgConn().CopyFrom(b.ctx, strings.NewReader("1\n2\n3\n"), "copy t from stdin")
		require.NoError(t, err)
		_, err = conn.PgConn().CopyTo(b.ctx, io.Discard, "copy t to stdout (header)")
		require.NoError(t, err)
		require.Equal(t, []string{"after I copy t from stdin []: COPY 3, 0 rows", "after I copy t to stdout (header) []: COPY 3, 3 rows"}, log.take("after"))

		// libpq's way with the extended protocol: the server ignores the first Sync.
		front := conn.PgConn().Frontend()
		for _, part := range [][]pgproto3.FrontendMessage{
			{&pgproto3.Parse{Query: "copy t from stdin"}, &pgproto3.Bind{}, &pgproto3.Execute{}, &pgproto3.Sync{}},
			{&pgproto3.CopyData{Data: []byte("4\n")}, &pgproto3.CopyDone{}, &pgproto3.Sync{}},
		} {
			for _, m := range part {
				front.Send(m)
			}
			require.NoError(t, front.Flush())
			for waits := true; waits; {
				m, err := conn.PgConn().ReceiveMessage(b.ctx)
				require.NoError(t, err)
				switch m.(type) {
				case *pgproto3.CopyInResponse, *pgproto3.ReadyForQuery:
					waits = false
				}
			}
		}
		simbed.Exec(t, conn, "select 1")
		require.Equal(t, []string{"after I copy t from stdin []: COPY 1, 0 rows", "idle I", "after I select 1 []: SELECT 1, 1 rows", "idle I"}, log.take("after", "idle"))
	})

	b.strike("copy", hook.Action{Cut: hook.CutWithin, Rows: 2})
	var out bytes.Buffer
	_, err := b.connect().PgConn().CopyTo(b.ctx, &out, "copy (select * from t order by 1) to stdout")
	require.Error(t, err)
	require.Equal(t, "1\n2\n", out.String())
	require.Equal(t, "Hd", b.converse(&pgproto3.Query{String: "copy (select 1) to stdout (format binary)"}))
	_, err = b.connect().PgConn().CopyFrom(b.ctx, strings.NewReader("5\n"), "copy t from stdin")
	require.Error(t, err)
	require.NoError(t, b.ctx.Err())
	require.Equal(t, 5, count(t, b.truth))
}

func seamFlush(t *testing.T, b *seamBed) {
	flushed := func(sql string, rows uint32) []pgproto3.FrontendMessage {
		return []pgproto3.FrontendMessage{&pgproto3.Parse{Query: sql}, &pgproto3.Bind{}, &pgproto3.Execute{MaxRows: rows}, &pgproto3.Flush{}}
	}
	for _, judged := range []bool{false, true} {
		simbed.Exec(t, b.truth, "delete from t")
		if judged {
			b.watch(0, true)
		}
		undo := b.strike("insert", hook.Action{Cut: hook.CutAfter})
		require.Empty(t, b.converse(flushed("insert into t values (1)", 0)...))
		require.Equal(t, 1, count(t, b.truth))
		require.Empty(t, b.converse(flushed("insert into t values (1)", 0)...), "it fails")
		undo()
		undo = b.strike("select", hook.Action{Cut: hook.CutWithin, Rows: 3})
		require.Equal(t, "12DD", b.converse(flushed("select generate_series(1, 5)", 2)...))
		undo()
	}

	listener := b.connect()
	b.watch(0, true)
	simbed.Exec(t, listener, "listen news")
	require.NoError(t, series(t, listener, "begin", "commit"))
	simbed.Exec(t, b.truth, "notify news")
	_, err := listener.WaitForNotification(b.ctx)
	require.NoError(t, err, "nothing is held back from an idle client")

	b.strike("select 2", hook.Action{Code: "53100"})
	b.eitherWay(func(conn *pgx.Conn, log *seamLog) {
		idle := make(chan struct{}, 9)
		defer b.intercept(hook.Set{Idle: func(s hook.Session, _ hook.Status) {
			if s.PID == conn.PgConn().PID() {
				idle <- struct{}{}
			}
		}})()
		pipeline := conn.PgConn().StartPipeline(b.ctx)
		for _, c := range [][3]string{{"select 1", "SELECT 1, 1", "T"}, {"select 2", "53100, 0", "I"}} {
			pipeline.SendQueryParams(c[0], nil, nil, nil, nil)
			pipeline.SendFlushRequest()
			require.NoError(t, pipeline.Flush())
			if result, err := pipeline.GetResults(); err == nil {
				result.(*pgconn.ResultReader).Read()
			}
			b.await(idle)
			require.Equal(t, []string{fmt.Sprintf("after I %s []: %s rows", c[0], c[1]), "idle " + c[2]}, log.take("after", "idle"))
		}
		require.NoError(t, pipeline.Sync())
		require.NoError(t, pipeline.Close())
	})
}

func seamCancel(t *testing.T, b *seamBed) {
	for _, place := range []string{"Arrive", "Before", "BeforeCommit"} {
		for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeSimpleProtocol, pgx.QueryExecModeExec} {
			conn, waits := b.connect(), make(chan struct{}, 1)
			log := b.watch(conn.PgConn().PID(), false)
			wait := func(ctx context.Context) hook.Action { waits <- struct{}{}; <-ctx.Done(); return hook.Action{} }
			undo := b.intercept(map[string]hook.Set{
				"Arrive":       {Arrive: func(ctx context.Context, _ hook.Session, _ string) { wait(ctx) }},
				"Before":       {Before: func(ctx context.Context, _ hook.Statement) hook.Action { return wait(ctx) }},
				"BeforeCommit": {BeforeCommit: func(ctx context.Context, _ hook.Session) hook.Action { return wait(ctx) }},
			}[place])
			var cancels sync.WaitGroup
			cancels.Go(func() { <-waits; assert.NoError(t, conn.PgConn().CancelRequest(b.ctx)) })
			_, err := conn.Exec(b.ctx, "insert into t values ($1)", mode, 1)
			simbed.ServerError(t, err, "57014")
			cancels.Wait()
			lines := log.take()
			require.Len(t, lines, 2, place)
			require.Equal(t, "idle I", lines[1])

			cancels.Go(func() { <-waits; _ = conn.PgConn().Conn().Close() })
			_, err = conn.Exec(b.ctx, "insert into t values ($1)", mode, 1)
			require.Error(t, err)
			cancels.Wait()
			b.await(log.closed)
			require.Len(t, log.take(), 3, "%s: After, Idle and Close for a client that has gone", place)
			undo()
			require.Zero(t, count(t, b.truth), place)
		}
	}
}

func seamPsql(t *testing.T, b *seamBed) {
	psql, err := exec.LookPath("psql")
	if err != nil {
		pgtest.Missing(t, "psql isn't installed")
	}
	opened := make(chan hook.Session, 1)
	b.intercept(hook.Set{Open: func(s hook.Session) { opened <- s }})
	b.strike("copy", hook.Action{Cut: hook.CutWithin, Rows: 2})
	command := exec.CommandContext(b.ctx, psql, "-XAt", b.dsn(), "-c", "select 7", "-c", "copy (select generate_series(1, 5)) to stdout")
	out, err := command.Output()
	require.Error(t, err)
	require.Equal(t, "7\n1\n2\n", string(out))
	s := <-opened
	require.Equal(t, hook.Session{Node: 1, PID: s.PID, User: "postgres", Database: "postgres", Application: "psql"}, s)
}

func seamServe(t *testing.T, b *seamBed) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	opened, served := make(chan hook.Session, 1), make(chan struct{})
	b.intercept(hook.Set{Open: func(s hook.Session) { opened <- s }})
	ctx, cancel := context.WithCancel(b.ctx)
	defer cancel()
	go func() { // ends with cancel
		defer close(served)
		if conn, err := ln.Accept(); assert.NoError(t, err) {
			assert.NoError(t, b.sim.Node(1).Serve(ctx, conn, "copy 2"))
		}
	}()
	conn := connectTo(t, strings.Replace(b.dsn(), b.sim.Node(1).Addr(), ln.Addr().String(), 1))
	s := <-opened
	require.Equal(t, "copy 2", s.Client)
	require.Equal(t, "copy 2", conn.PgConn().ParameterStatus("simnode.client"))
	require.EqualValues(t, s.PID, simbed.Ask(t, conn, "select pg_backend_pid()"))
	simbed.Exec(t, conn, "begin")
	require.NoError(t, conn.PgConn().SyncConn(b.ctx)) // or a background read of pgx could take the reset
	log := b.watch(s.PID, false)
	cancel()
	b.await(served)
	require.Equal(t, []string{"close T false"}, log.take())
	_, err = conn.PgConn().Conn().Read(make([]byte, 1))
	require.NotErrorIs(t, err, io.EOF, "it is reset")
	require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
}

func seamSeveralSets(t *testing.T, b *seamBed) {
	conn := b.connect()
	first := b.strike("select", hook.Action{Delay: 10 * time.Millisecond, Code: "53100"})
	second := b.strike("select", hook.Action{Delay: 20 * time.Millisecond, Code: "53200"})
	began := time.Now()
	simbed.Fails(t, conn, "53100", "select 1")
	require.GreaterOrEqual(t, time.Since(began), 30*time.Millisecond)
	first()
	first()
	simbed.Fails(t, conn, "53200", "select 1")
	second()
	simbed.Exec(t, conn, "select 1")

	var snapshots []bool
	b.intercept(hook.Set{After: func(_ hook.Statement, r hook.Result) { snapshots = append(snapshots, r.OneSnapshot) }})
	for _, sql := range []string{"select 1", "begin isolation level repeatable read", "select 1", "commit", "select 1"} {
		simbed.Exec(t, conn, sql)
	}
	require.Equal(t, []bool{false, true, true, true, false}, snapshots)
}

func seamLocksAreFreed(t *testing.T, b *seamBed) {
	b.strike("select 1", hook.Action{Cut: hook.CutBefore})
	for range 10 {
		conn := b.connect()
		simbed.Exec(t, conn, "begin; select pg_advisory_lock(5); insert into t values (1)")
		log := b.watch(conn.PgConn().PID(), false)
		_, err := conn.Exec(b.ctx, "select 1")
		require.Error(t, err)
		require.Equal(t, "t", simbed.Value(t, b.truth, "select pg_try_advisory_xact_lock(5)"), "the client hears of the cut after Close")
		require.Equal(t, []string{"close T true"}, log.take("close"))
	}
}

// TestServeInMemory serves a pipe in virtual time, and refuses one while the node is killed.
func TestServeInMemory(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		var served sync.WaitGroup
		config, err := pgx.ParseConfig(toNode(sim, 1))
		require.NoError(t, err)
		config.DialFunc = func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			served.Go(func() { assert.NoError(t, sim.Node(1).Serve(t.Context(), far, "")) })
			return near, nil
		}
		conn, err := pgx.ConnectConfig(t.Context(), config)
		require.NoError(t, err)
		require.Equal(t, 1, count(t, conn))
		sim.Node(1).Kill()
		served.Wait()
		_, far := net.Pipe()
		require.ErrorContains(t, sim.Node(1).Serve(t.Context(), far, ""), "node 1 is not running")
	})
}
