package client_test

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// readBed is three simulated nodes in virtual time, a round trip of 1 ms away, with a table
// kv whose row 1 has the value 0. db and pool are the two interfaces of one client.
type readBed struct {
	*testing.T
	sim  *simnode.Sim
	db   *sql.DB
	pool *cluster.Cluster
}

func onReadBed(t *testing.T, params string, edit func(*pgx.ConnConfig), test func(b readBed)) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Seed: 1, Mode: simnode.Eventual})
		for _, n := range sim.Nodes() {
			_, err := sim.SetLatency(simnode.AtClients(), simnode.AtNode(n.Number()), 500*time.Microsecond, 0)
			require.NoError(t, err)
		}
		cfg, err := driver.ParseConfig(drivertest.WithParams(sim.DSN(), params))
		require.NoError(t, err)
		cfg.Seed, cfg.DialFunc = 1, sim.Dial
		for _, n := range cfg.Nodes {
			if edit != nil {
				edit(n.Conn)
			}
		}
		db := sql.OpenDB(driver.NewConnector(cfg))
		defer db.Close()
		_, err = db.Exec("create table kv (k int primary key, v int); insert into kv values (1, 0)")
		require.NoError(t, err)
		<-time.After(100 * time.Millisecond)
		test(readBed{t, sim, db, drivertest.ClusterOf(t, db)})
	})
}

const hedgeInTurn = "hedge=p95&balancer=round_robin"

// onWarmBed is onReadBed with hedging, after enough reads for percentiles and ten hedges.
func onWarmBed(t *testing.T, edit func(*pgx.ConnConfig), test func(b readBed)) {
	onReadBed(t, hedgeInTurn, edit, func(b readBed) {
		for range 210 {
			b.value(b.Context())
		}
		require.Equal(b, cluster.HedgeStats{Reads: 210}, b.pool.Stats().Hedges)
		test(b)
	})
}

func (b readBed) value(ctx context.Context) (v int) {
	b.Helper()
	assert.NoError(b, b.db.QueryRowContext(ctx, "select v from kv where k = 1").Scan(&v))
	return v
}

// nextNode returns the node that round robin picks next.
func (b readBed) nextNode() *simnode.Node {
	var id int
	require.NoError(b, b.db.QueryRow("show simnode.node_id").Scan(&id))
	return b.sim.Node(id%3 + 1)
}

// stall delays the next statement about kv on some nodes.
func (b readBed) stall(wait time.Duration, nodes ...*simnode.Node) {
	for _, n := range nodes {
		_, err := n.Delay(simnode.Statements("%kv%"), wait, 1)
		require.NoError(b, err)
	}
}

func (b readBed) opened() (sockets int64) {
	for _, n := range b.pool.Stats().Nodes {
		sockets += n.Opened
	}
	return sockets
}

// TestHedgeCutsTheTail prints the percentiles of reads with and without hedging, and the additional
// statements. A read stays slow if both of its nodes stall.
//
//	go test ./internal/testonly/suites/client -run TestHedgeCutsTheTail -v
func TestHedgeCutsTheTail(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	t.Parallel()
	p99 := map[string]time.Duration{}
	for _, param := range []string{"hedge=off", "hedge=p95"} {
		onReadBed(t, param, nil, func(b readBed) {
			for _, n := range b.sim.Nodes() {
				_, err := n.Delay(simnode.Statements("%kv%").Share(0.02), 50*time.Millisecond, 0)
				require.NoError(b, err)
			}
			took := make([]time.Duration, 20_000)
			var readers sync.WaitGroup
			for part := range slices.Chunk(took, len(took)/8) {
				readers.Go(func() { // ends with its part
					for i := range part {
						began := time.Now()
						b.value(b.Context())
						part[i] = time.Since(began)
					}
				})
			}
			readers.Wait()
			slices.Sort(took)
			p99[param] = took[len(took)*99/100]
			hedges := b.pool.Stats().Hedges
			b.Logf("%s: p50 %v, p99 %v, p99.5 %v, max %v, %d sockets, %+v",
				param, took[len(took)/2], p99[param], took[len(took)*995/1000], took[len(took)-1], b.opened(), hedges)
			require.LessOrEqual(b, int(hedges.Sent), len(took)/20)
		})
	}
	require.Greater(t, p99["hedge=off"], 5*p99["hedge=p95"])
}

func TestHedgeAnswersASlowRead(t *testing.T) {
	t.Parallel()
	onWarmBed(t, nil, func(b readBed) {
		const query = "select g from kv, generate_series(1, 3) g where k = $1"
		var slow *simnode.Node
		collect := func(rows pgx.Rows, _ error) {
			got, err := pgx.CollectRows(rows, pgx.RowTo[int])
			require.NoError(b, err)
			require.Equal(b, []int{1, 2, 3}, got)
		}
		for i, read := range []func(ctx context.Context){
			func(ctx context.Context) { b.value(ctx) },
			func(ctx context.Context) { collect(b.pool.Query(ctx, query, 1)) },
			func(ctx context.Context) { collect(b.pool.Query(ctx, query, pgx.QueryExecModeSimpleProtocol, 1)) },
			func(ctx context.Context) {
				collect(b.pool.Query(ctx, strings.Replace(query, "$1", "@k", 1), pgx.NamedArgs{"k": 1}))
			},
			func(ctx context.Context) { require.ErrorIs(b, b.pool.QueryRow(ctx, query, 2).Scan(nil), pgx.ErrNoRows) },
			func(ctx context.Context) {
				conn, err := b.db.Conn(ctx)
				require.NoError(b, err)
				defer conn.Close()
				_, err = conn.ExecContext(ctx, query, 1)
				require.NoError(b, err)
				x, err := driver.Explain(conn)
				require.NoError(b, err)
				require.Regexp(b, "hedge: "+slow.Addr()+" took longer than .*; "+x.Node+" got the same read and responded first", x.String())
				require.Contains(b, x.String(), "left out, it was slow to answer")
			},
		} {
			slow = b.nextNode()
			b.stall(50*time.Millisecond, slow)
			ctx, cancel := context.WithCancel(b.Context())
			began, opened := time.Now(), b.opened()
			read(ctx)
			cancel()
			require.Less(b, time.Since(began), 10*time.Millisecond, "case %d", i)
			<-time.After(60 * time.Millisecond)
			require.EqualValues(b, i+1, b.pool.Stats().Hedges.Won)
			require.Zero(b, b.pool.Leases())
			require.Equal(b, opened, b.opened(), "the loser keeps its connection")
		}
	})
}

func TestHedgesAreFivePercentAtMost(t *testing.T) {
	t.Parallel()
	onWarmBed(t, nil, func(b readBed) {
		for range 40 {
			_, err := b.db.Exec("select pg_sleep(0.01)")
			require.NoError(b, err)
		}
		<-time.After(20 * time.Millisecond)
		stats, ops := b.pool.Stats(), int64(-1) // CREATE TABLE
		for _, n := range stats.Nodes {
			ops += n.Ops
		}
		require.EqualValues(b, 250+12, ops)
		require.EqualValues(b, 12, stats.Hedges.Sent)
		require.EqualValues(b, 28, stats.Hedges.Denied)
	})
}

func TestOnlyFreeReadsAreHedged(t *testing.T) {
	t.Parallel()
	onWarmBed(t, nil, func(b readBed) {
		const slow = "select pg_sleep(0.01)"
		ctx := b.Context()
		ok := func(_ any, err error) {
			b.Helper()
			require.NoError(b, err)
			require.Equal(b, cluster.HedgeStats{Reads: 210}, b.pool.Stats().Hedges)
		}
		for _, text := range []string{
			"create sequence s", slow + ", nextval('s')", slow + " from kv for update", slow + "; select 1",
			"with w as (update kv set v = 1) " + slow, slow + ", set_config('a.b', 'c', false)", slow + ", pg_advisory_xact_lock(1)",
		} {
			ok(b.db.ExecContext(driver.WithIdempotent(driver.WithReadOnly(ctx)), text))
			<-time.After(20 * time.Millisecond)
		}
		ok(b.db.ExecContext(driver.WithNode(ctx, b.sim.Node(1).Addr()), slow))
		ok(b.db.ExecContext(driver.WithKey(ctx, "k"), slow))
		ok(b.db.Exec(slow+", length($1::bytea)", make([]byte, 70_000)))
		tx, err := b.db.BeginTx(ctx, &sql.TxOptions{ReadOnly: true})
		require.NoError(b, err)
		ok(tx.Exec(slow))
		ok(nil, tx.Commit())
		conn, err := b.db.Conn(ctx)
		require.NoError(b, err)
		ok(conn.ExecContext(ctx, "set time zone 'UTC'"))
		ok(conn.ExecContext(ctx, slow))
		ok(nil, conn.Close())
		ok(nil, b.pool.AcquireFunc(ctx, func(c *cluster.Conn) error { return c.QueryRow(ctx, slow).Scan(nil) }))
		var batch pgx.Batch
		batch.Queue(slow)
		ok(nil, b.pool.SendBatch(ctx, &batch).Close())
	})
}

func TestHedgeClosesTheConnectionThatItCancels(t *testing.T) {
	t.Parallel()
	for _, keepsOpen := range []bool{false, true} {
		trace := &hedgeTracer{}
		onWarmBed(t, func(c *pgx.ConnConfig) {
			c.Tracer = trace
			if keepsOpen {
				c.BuildContextWatcherHandler = func(c *pgconn.PgConn) ctxwatch.Handler {
					return &pgconn.CancelRequestContextWatcherHandler{Conn: c, DeadlineDelay: time.Second}
				}
			}
		}, func(b readBed) {
			b.stall(time.Hour, b.nextNode())
			b.value(b.Context())
			<-time.After(400 * time.Millisecond)
			require.EqualValues(b, 1, b.pool.Stats().Hedges.Cancelled)
			require.Zero(b, b.pool.Leases())
			trace.mu.Lock()
			defer trace.mu.Unlock()
			select {
			case <-trace.failed.CleanupDone():
			default:
				b.Error("the cancelled connection is open")
			}
		})
	}
}

// hedgeTracer reads the arguments at the end of a statement, as pgx's tracelog does.
type hedgeTracer struct {
	mu     sync.Mutex
	args   []string
	failed *pgconn.PgConn
}

func (h *hedgeTracer) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	if data.SQL == "select 'panic'" {
		panic("tracer")
	}
	return context.WithValue(ctx, h, data.Args)
}

func (h *hedgeTracer) TraceQueryEnd(ctx context.Context, conn *pgx.Conn, data pgx.TraceQueryEndData) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if args := ctx.Value(h).([]any); len(args) > 0 {
		h.args = append(h.args, fmt.Sprint(args...))
	}
	if data.Err != nil {
		h.failed = conn.PgConn()
	}
}

func TestHedgeLeavesArgumentsAlone(t *testing.T) {
	t.Parallel()
	trace := &hedgeTracer{}
	onWarmBed(t, func(c *pgx.ConnConfig) { c.Tracer = trace }, func(b readBed) {
		thaw, keys := b.nextNode().Freeze(), []int{1}
		require.NoError(b, b.db.QueryRow("select v from kv where k = any($1)", keys).Scan(new(int)))
		require.Equal(b, cluster.HedgeStats{Reads: 211, Sent: 1, Won: 1}, b.pool.Stats().Hedges)
		keys[0] = 2
		thaw()
		require.ErrorAs(b, b.db.QueryRow("select 'panic'").Err(), new(*cluster.PanicError))
		b.pool.Close() // waits for the loser
		trace.mu.Lock()
		defer trace.mu.Unlock()
		require.Equal(b, []string{"[1]", "[1]"}, trace.args)
	})
}

func TestHedgeAndFailures(t *testing.T) {
	t.Parallel()
	others := func(b readBed, n *simnode.Node) []*simnode.Node {
		return slices.Delete(b.sim.Nodes(), n.Number()-1, n.Number())
	}
	for name, test := range map[string]func(b readBed, first *simnode.Node){
		"the second fails": func(b readBed, first *simnode.Node) {
			for _, n := range others(b, first) {
				_, err := n.Fail(simnode.Statements("%kv%"), "42P01", 0)
				require.NoError(b, err)
			}
			b.value(b.Context())
			require.Equal(b, cluster.HedgeStats{Reads: 211, Sent: 1}, b.pool.Stats().Hedges)
		},
		"the first dies": func(b readBed, first *simnode.Node) {
			b.stall(20*time.Millisecond, others(b, first)...)
			time.AfterFunc(10*time.Millisecond, func() { first.Kill() })
			b.value(b.Context())
			require.EqualValues(b, 1, b.pool.Stats().Hedges.Won)
		},
		"there is no other": func(b readBed, first *simnode.Node) {
			for _, n := range others(b, first) {
				n.Kill()
			}
			<-time.After(time.Second)
			b.value(b.Context())
			require.Equal(b, cluster.HedgeStats{Reads: 211, Denied: 1}, b.pool.Stats().Hedges)
			require.Zero(b, b.pool.Stats().NoNode)
		},
		"the deadline passes": func(b readBed, first *simnode.Node) {
			b.stall(time.Hour, others(b, first)...)
			ctx, cancel := context.WithTimeout(b.Context(), 20*time.Millisecond)
			defer cancel()
			require.ErrorIs(b, b.pool.QueryRow(ctx, "select v from kv").Scan(nil), context.DeadlineExceeded)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onWarmBed(t, nil, func(b readBed) {
				first := b.nextNode()
				b.stall(50*time.Millisecond, first)
				test(b, first)
				<-time.After(200 * time.Millisecond)
				require.Zero(b, b.pool.Leases())
			})
		})
	}
}

// TestHedgeOnPostgres has a read wait for a lock on one of two servers.
func TestHedgeOnPostgres(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	nodes := []*pgtest.Server{pgtest.Start(t, pgtest.Options{}), pgtest.Start(t, pgtest.Options{})}
	for _, s := range nodes {
		drivertest.Control(t, s, "create table kv as select 7 as v")
	}
	for _, pooled := range []bool{false, true} {
		t.Run(fmt.Sprint("pooled=", pooled), func(t *testing.T) {
			db, _ := drivertest.OpenRoles(t, listedBehind(t, nodes, pooled, hedgeInTurn, "engine=independent"))
			drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleWriter)
			pool := drivertest.ClusterOf(t, db)
			locker, err := pgx.Connect(t.Context(), nodes[0].DSN())
			require.NoError(t, err)
			defer locker.Close(context.Background())
			_, err = locker.Exec(t.Context(), "begin; lock kv")
			require.NoError(t, err)
			require.Eventually(t, func() bool { // until a read begins at the lock and the budget allows its hedge
				for range 150 {
					_, _ = db.Exec("select 1")
				}
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				defer cancel()
				won, v := pool.Stats().Hedges.Won, 0
				return db.QueryRowContext(ctx, "select v from kv").Scan(&v) == nil && v == 7 && pool.Stats().Hedges.Won > won
			}, time.Minute, time.Millisecond)
			const waiting = "select count(*) > 0 from pg_stat_activity where wait_event_type = 'Lock'"
			if pooled {
				drivertest.Replicated(t, nodes[0], waiting+" and query_start < now() - interval '500 ms'", "true")
				require.Zero(t, pool.Stats().Hedges.Cancelled)
				return
			}
			drivertest.CheckIdle(t, db)
			require.Positive(t, pool.Stats().Hedges.Cancelled)
		})
	}
}

// listedBehind is listed, with a PgBouncer in transaction mode before each server if pooled.
func listedBehind(t *testing.T, nodes []*pgtest.Server, pooled bool, params ...string) string {
	addrs := make([]string, len(nodes))
	for i, s := range nodes {
		if addrs[i] = s.Addr(); pooled {
			addrs[i] = s.Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "transaction"}}).Addr()
		}
	}
	return drivertest.WithParams("postgres://postgres@"+strings.Join(addrs, ",")+"/postgres?sslmode=disable", params...)
}

// BenchmarkHedge shows what the setting costs reads that are fast: a goroutine and a timer each.
//
//	go test ./internal/testonly/suites/client -run '^$' -bench BenchmarkHedge
func BenchmarkHedge(b *testing.B) {
	nodes := []*pgtest.Server{pgtest.Start(b, pgtest.Options{}), pgtest.Start(b, pgtest.Options{})}
	for _, param := range []string{"hedge=off", "hedge=p95"} {
		b.Run(param, func(b *testing.B) {
			db := drivertest.OpenDSN(b, drivertest.Listed(nodes, "engine=independent", "balancer=round_robin", param))
			b.ReportAllocs()
			var v int
			for b.Loop() {
				require.NoError(b, db.QueryRow("select $1::int", 1).Scan(&v))
			}
		})
	}
}

// The reads that a timeTravelServer answers, with "present" or "past".
const (
	currentRead    = "select v from t"
	historicalRead = "select v from t AS OF /* a while ago */ SYSTEM TIME '-10s'"
	// writingRead hides a write, and has the clause only in a string.
	writingRead = "select v from writing_view where v <> 'as of system time'"
)

// timeTravelServer is a server in memory that reads the past as the documents of two engines say.
// As YugabyteDB it has yb_read_from_followers on, so read-only transactions are stale. As
// CockroachDB it refuses AS OF SYSTEM TIME in a transaction.
type timeTravelServer struct {
	engine string
	// lose is the text after whose next execution the connection ends without a response.
	lose atomic.Pointer[string]
	// stall delays the next read by a second.
	stall    atomic.Bool
	sessions sync.WaitGroup
}

func onTimeTravelServer(t *testing.T, engine, keys string, test func(t *testing.T, s *timeTravelServer, db *sql.DB)) {
	t.Run(engine+" "+keys, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := &timeTravelServer{engine: engine}
			t.Cleanup(s.sessions.Wait) // after db is closed
			db := drivertest.OpenWith(t, "postgres://u@one:1,two:1/db?sslmode=disable&"+keys, func(c *driver.Config) { c.DialFunc = s.dial })
			require.NoError(t, db.Ping())
			test(t, s, db)
			assert.Nil(t, s.lose.Load(), "no response was lost")
		})
	})
}

func (s *timeTravelServer) loseResponseTo(text string) { s.lose.Store(&text) }

func (s *timeTravelServer) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	s.sessions.Go(func() { // ends when the client closes its side
		defer server.Close()
		session := timeTravelSession{server: s, b: pgproto3.NewBackend(server, server), texts: map[string]string{}, status: 'I'}
		session.serve()
	})
	return client, nil
}

type timeTravelSession struct {
	server *timeTravelServer
	b      *pgproto3.Backend
	texts  map[string]string // texts has the prepared statements by name.
	portal string
	status byte
	// failed is set from an error to the next ReadyForQuery.
	failed bool
	tx     timeTravelTx
}

type timeTravelTx struct{ readOnly, readsLeaders, queried bool }

func (s *timeTravelSession) serve() {
	if _, err := s.b.ReceiveStartupMessage(); err != nil {
		return
	}
	s.b.Send(&pgproto3.AuthenticationOk{})
	status := map[string]string{"server_version": "15.12-YB-2025.1.0.0-b0", "client_encoding": "UTF8", "standard_conforming_strings": "on"}
	if s.server.engine == "cockroachdb" {
		status["server_version"], status["crdb_version"] = "13.0.0", "CockroachDB CCL v25.2.0"
	}
	for name, value := range status {
		s.b.Send(&pgproto3.ParameterStatus{Name: name, Value: value})
	}
	s.ready()
	for {
		m, err := s.b.Receive()
		if err != nil || !s.answer(m) {
			return
		}
	}
}

// answer reports whether the session goes on.
func (s *timeTravelSession) answer(m pgproto3.FrontendMessage) bool {
	if _, isSync := m.(*pgproto3.Sync); s.failed && !isSync {
		return true
	}
	switch m := m.(type) {
	case *pgproto3.Parse:
		s.texts[m.Name] = m.Query
		s.tx.queried = s.tx.queried || s.status == 'T' && strings.HasPrefix(m.Query, "select")
		s.b.Send(&pgproto3.ParseComplete{})
	case *pgproto3.Describe:
		text := s.portal
		if m.ObjectType == 'S' {
			text = s.texts[m.Name]
			s.b.Send(&pgproto3.ParameterDescription{})
		}
		if !s.describe(text) {
			s.b.Send(&pgproto3.NoData{})
		}
	case *pgproto3.Bind:
		s.portal = s.texts[m.PreparedStatement]
		s.b.Send(&pgproto3.BindComplete{})
	case *pgproto3.Execute:
		return s.execute(s.portal)
	case *pgproto3.Close:
		s.b.Send(&pgproto3.CloseComplete{})
	case *pgproto3.Query:
		return s.answerQuery(m.String)
	case *pgproto3.Sync:
		s.ready()
	case *pgproto3.Terminate:
		return false
	}
	return true
}

func (s *timeTravelSession) answerQuery(commands string) bool {
	for text := range strings.SplitSeq(commands, ";") {
		text = strings.TrimSpace(text)
		s.describe(text)
		if !s.execute(text) {
			return false
		}
		if s.failed {
			break
		}
	}
	s.ready()
	return true
}

// describe sends the column of a query, and reports whether the text is one.
func (s *timeTravelSession) describe(text string) bool {
	if !strings.HasPrefix(text, "select") {
		return false
	}
	s.b.Send(&pgproto3.RowDescription{Fields: []pgproto3.FieldDescription{{Name: []byte("v"), DataTypeOID: pgtype.TextOID}}})
	return true
}

func (s *timeTravelSession) ready() {
	s.failed = false
	s.b.Send(&pgproto3.ReadyForQuery{TxStatus: s.status})
	_ = s.b.Flush() // the next Receive notices a client that has gone
}

// execute runs one command, and reports whether the session goes on.
func (s *timeTravelSession) execute(text string) bool {
	if lose := s.server.lose.Load(); lose != nil && *lose == text && s.server.lose.CompareAndSwap(lose, nil) {
		return false
	}
	if code := s.refusal(text); code != "" {
		s.b.Send(&pgproto3.ErrorResponse{Severity: "ERROR", SeverityUnlocalized: "ERROR", Code: code, Message: "refused: " + text, File: "f", Routine: "r"})
		s.failed = true
		if s.status == 'T' {
			s.status = 'E'
		}
		return true
	}
	verb, _, _ := strings.Cut(text, " ")
	switch verb {
	case "begin":
		s.status, s.tx = 'T', timeTravelTx{readOnly: strings.HasSuffix(text, "read only")}
	case "commit", "rollback":
		s.status, s.tx = 'I', timeTravelTx{}
	case "set":
		s.tx.readsLeaders = s.status == 'T' && text == "set local yb_read_from_followers = off"
	case "select":
		s.b.Send(&pgproto3.DataRow{Values: [][]byte{[]byte(s.read(text))}})
	}
	s.b.Send(&pgproto3.CommandComplete{CommandTag: []byte(strings.ToUpper(verb))})
	return true
}

// refusal returns the SQLSTATE with which a command fails, or "".
func (s *timeTravelSession) refusal(text string) string {
	setsFollowerReads := strings.Contains(text, "yb_read_from_followers")
	switch {
	case strings.Contains(text, "crdb_internal"), strings.Contains(text, "yb_servers"):
		return "42501"
	case setsFollowerReads && s.server.engine != "yugabyte":
		return "42704"
	case setsFollowerReads && s.tx.queried:
		return "25001"
	case text == historicalRead && s.status != 'I':
		return "0A000"
	case text == writingRead && s.tx.readOnly:
		return "25006"
	default:
		return ""
	}
}

func (s *timeTravelSession) read(text string) string {
	if strings.HasPrefix(text, currentRead) && s.server.stall.Swap(false) {
		virtualtime.Sleep(time.Second)
	}
	s.tx.queried = s.status == 'T'
	if text == historicalRead || s.server.engine == "yugabyte" && s.tx.readOnly && !s.tx.readsLeaders {
		return "past"
	}
	return "present"
}

// readsWithAnswers are the reads whose answer a guard could change.
var readsWithAnswers = []struct{ engine, text, want string }{
	{"yugabyte", currentRead, "present"},
	{"cockroachdb", currentRead, "present"},
	{"cockroachdb", historicalRead, "past"},
}

func TestRepeatedReadKeepsItsTime(t *testing.T) {
	for _, c := range readsWithAnswers {
		for _, mode := range allExecModes {
			onTimeTravelServer(t, c.engine, "default_query_exec_mode="+mode, func(t *testing.T, s *timeTravelServer, db *sql.DB) {
				ctx, pool := t.Context(), drivertest.ClusterOf(t, db)
				for way, read := range map[string]func(*string) error{
					"database/sql": func(v *string) error { return db.QueryRow(c.text).Scan(v) },
					"the simple protocol as an option": func(v *string) error {
						return pool.QueryRow(ctx, c.text, pgx.QueryExecModeSimpleProtocol).Scan(v)
					},
					"a batch": func(v *string) error {
						var batch pgx.Batch
						batch.Queue(c.text).QueryRow(func(row pgx.Row) error { return row.Scan(v) })
						return pool.SendBatch(ctx, &batch).Close()
					},
				} {
					s.loseResponseTo(c.text)
					var got string
					assert.NoError(t, read(&got), "%v, %s, %s", c, mode, way)
					assert.Equal(t, c.want, got, "%v, %s, %s", c, mode, way)
				}
			})
		}
	}
}

func TestHedgedReadKeepsItsTime(t *testing.T) {
	for _, c := range readsWithAnswers {
		onTimeTravelServer(t, c.engine, "hedge=p95&balancer=round_robin", func(t *testing.T, s *timeTravelServer, db *sql.DB) {
			var got string
			for range 200 { // a node's first 64 reads aren't hedged
				require.NoError(t, db.QueryRow(c.text).Scan(&got))
				virtualtime.Sleep(time.Millisecond)
			}
			s.stall.Store(true)
			require.NoError(t, db.QueryRow(c.text).Scan(&got))
			assert.Equal(t, c.want, got, c)
			assert.EqualValues(t, 1, drivertest.ClusterOf(t, db).Stats().Hedges.Won, c)
		})
	}
}

func TestRepeatedTransactionReadsThePresent(t *testing.T) {
	for _, engine := range []string{"yugabyte", "cockroachdb"} {
		for _, mode := range allExecModes {
			onTimeTravelServer(t, engine, "default_query_exec_mode="+mode, func(t *testing.T, s *timeTravelServer, db *sql.DB) {
				run := func(opts *driver.TxOptions) (answers []string) {
					s.loseResponseTo("commit")
					assert.NoError(t, driver.RunTx(t.Context(), db, opts, func(ctx context.Context, tx *sql.Tx) error {
						var v string
						err := tx.QueryRowContext(ctx, currentRead).Scan(&v)
						answers = append(answers, v)
						return err
					}))
					return answers
				}
				assert.Equal(t, []string{"present", "present"}, run(nil), "%s, %s", engine, mode)
				if engine == "yugabyte" { // the program has asked for follower reads
					assert.Equal(t, []string{"past", "past"}, run(&driver.TxOptions{ReadOnly: true}), mode)
				}
			})
		}
	}
}

func TestGuardOfAnEngineStillRefusesAHiddenWrite(t *testing.T) {
	for _, engine := range []string{"yugabyte", "cockroachdb"} {
		onTimeTravelServer(t, engine, "", func(t *testing.T, s *timeTravelServer, db *sql.DB) {
			s.loseResponseTo(writingRead)
			err := db.QueryRow(writingRead).Scan(new(string))
			assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s: %v", engine, err)
		})
	}
}

func TestNamedWriteIsNotHedged(t *testing.T) {
	const name = "select next job"
	onRig(t, "", func(t *testing.T, r *rig) {
		p, err := cluster.Open(t.Context(), cluster.Config{
			DSNs: []string{r.sim.DSN() + "&hedge=p95&balancer=round_robin"}, DialFunc: r.sim.Dial, Seed: 1,
			AfterConnect: func(ctx context.Context, conn *pgx.Conn) error {
				_, err := conn.Prepare(ctx, name, insertItem)
				return err
			},
		})
		require.NoError(t, err)
		defer p.Close()
		virtualtime.Sleep(time.Second)
		for range 210 { // enough for percentiles
			mustExec(t, p, "select 1")
		}
		for _, node := range r.sim.Nodes() {
			_, err := node.Delay(simnode.Commands("insert"), 20*time.Millisecond, 1)
			require.NoError(t, err)
		}
		mustExec(t, p, name, 1)
		virtualtime.Sleep(time.Second)
		requireItems(t, r, 1)
	})
}
