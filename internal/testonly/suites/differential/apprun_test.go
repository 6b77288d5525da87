package differential_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/hook"
)

// history is all that one run of an app has shown.
type history struct {
	app   app
	onPgx bool
	jobs  []*job
	// nodes has the number of the node at each address.
	nodes map[string]int
	// leftAt and returnedAt are when the leaving node was stopped and started. They are zero without one.
	leftAt, returnedAt time.Time
	// counters has the column n of each row at the end, and balance the sum of the balances.
	counters map[int]int
	balance  int
	// listenErr is why the listener hasn't started, or has ended early.
	listenErr error
	// log is the driver's log.
	log strings.Builder

	// mu guards the following fields during the run.
	mu sync.Mutex
	// updates and listens have each UPDATE and each LISTEN that a node has received.
	updates, listens []arrival
	// heard counts the notifications with each payload.
	heard map[string]int
}

// arrival is a statement's arrival at a node.
type arrival struct {
	node int
	at   time.Time
}

// events returns the events of all jobs, in the order in which they have begun.
func (h *history) events() (events []*event) {
	for _, j := range h.jobs {
		events = append(events, j.events...)
	}
	slices.SortStableFunc(events, func(a, b *event) int { return a.began.Compare(b.began) })
	return events
}

// nodeOf returns the node that has run an event, or 0 if nothing shows it.
func (h *history) nodeOf(e *event) int {
	var failed *cluster.OpError
	var unknown *cluster.OutcomeUnknownError
	switch {
	case errors.As(e.err, &failed):
		return h.nodes[failed.Node]
	case errors.As(e.err, &unknown):
		return h.nodes[unknown.Node]
	case e.node != 0:
		return e.node
	}
	for _, other := range e.job.events {
		sameSession := other.txEnd() == e.txEnd() || e.verb.leavesState() && other.index > e.index
		if sameSession && other.sends() && other.node != 0 {
			return other.node
		}
	}
	return 0
}

func (h *history) String() string {
	var lines []string
	if h.app.leavingNode != 0 {
		lines = append(lines, fmt.Sprintf("node %d is away from %s to %s", h.app.leavingNode, seconds(h.leftAt), seconds(h.returnedAt)))
	}
	for _, listen := range h.listens {
		lines = append(lines, fmt.Sprintf("node %d gets LISTEN at %s", listen.node, seconds(listen.at)))
	}
	for _, e := range h.events() {
		lines = append(lines, e.String())
	}
	return strings.Join(lines, "\n")
}

// seconds formats a virtual time, which begins at a full minute.
func seconds(t time.Time) string { return t.Format("05.0000") }

func (h *history) recordStatement(_ context.Context, s hook.Statement) hook.Action {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch text := strings.ToLower(s.SQL); {
	case strings.Contains(text, "update accounts"):
		h.updates = append(h.updates, arrival{s.Node, time.Now()})
	case strings.Contains(text, "listen") && strings.Contains(text, "news"):
		h.listens = append(h.listens, arrival{s.Node, time.Now()})
	}
	return hook.Action{}
}

func (h *history) recordNotification(_ context.Context, n *pgconn.Notification) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.heard[n.Payload]++
	return nil
}

// appRun is one run of an app on a cluster of its own, in virtual time.
type appRun struct {
	t       *testing.T
	app     app
	history *history
	sim     *simnode.Sim
	db      *sql.DB
	stmt    atomic.Pointer[sql.Stmt]
	// restart brings the leaving node back.
	restart simnode.Undo
}

// run runs the app on pgx, whose list begins with node 1, or on the driver.
func (a app) run(t *testing.T, onPgx bool) *history {
	h := &history{app: a, onPgx: onPgx, nodes: map[string]int{}, counters: map[int]int{}, heard: map[string]int{}}
	synctest.Test(t, func(t *testing.T) {
		r := appRun{t: t, app: a, history: h}
		r.startCluster()
		r.openDB()
		if a.listens {
			defer r.startListener()()
		}
		for i := range a.stages {
			r.runStage(i)
		}
		r.readRows()
	})
	return h
}

func (r *appRun) startCluster() {
	r.sim = drivertest.StartSim(r.t, simnode.Config{InMemory: true, Latency: 200 * time.Microsecond})
	_, err := r.connect().Exec(r.t.Context(), appSchema)
	require.NoError(r.t, err)
	for _, node := range r.sim.Nodes() {
		r.history.nodes[node.Addr()] = node.Number()
		// A call takes time, so that a node can leave during it.
		_, err := r.sim.SetLatency(simnode.AtClients(), simnode.AtNode(node.Number()), 200*time.Microsecond, 0)
		require.NoError(r.t, err)
	}
	r.sim.Intercept(hook.Set{Before: r.history.recordStatement})
}

func (r *appRun) pgxConfig() *pgx.ConnConfig {
	config, err := pgx.ParseConfig(r.sim.DSN())
	require.NoError(r.t, err)
	config.DialFunc, config.LookupFunc = r.sim.Dial, lookupNothing
	return config
}

// connect returns a connection of pgx to a node that never leaves.
func (r *appRun) connect() *pgx.Conn {
	config := r.pgxConfig()
	if r.app.leavingNode == 1 {
		config.Port = config.Fallbacks[0].Port
	}
	conn, err := pgx.ConnectConfig(r.t.Context(), config)
	require.NoError(r.t, err)
	r.t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

func (r *appRun) openDB() {
	if r.history.onPgx {
		r.db = r.app.program.open(stdlib.GetConnector(*r.pgxConfig()))
	} else {
		// The driver reads this setting with engine=multimaster.
		config, err := cluster.ParseConfig(r.sim.DSN() + r.app.driverKeys() + "&multimaster.wait_peer_commits=on")
		require.NoError(r.t, err)
		config.DialFunc, config.Seed = r.sim.Dial, r.app.seed
		config.Logger = slog.New(slog.NewTextHandler(&r.history.log, nil))
		connector := driver.NewConnector(config)
		opened, err := connector.Cluster()
		require.NoError(r.t, err)
		r.t.Cleanup(opened.Close) // db.Close doesn't wait for work in the background
		r.db = r.app.program.open(connector)
	}
	r.t.Cleanup(func() { _ = r.db.Close() }) // pgx reports the connections that the leaving node has closed
	if r.app.program.wrapper == hidesBoth {
		require.NoError(r.t, r.db.Ping()) // the manual asks for it, in case the app begins with sql.Conn alone
	}
}

// listenerStartTimeout is well above the 50 ms after which a held connection adds a slot.
const listenerStartTimeout = 2 * time.Second

// startListener starts the app's listener beside its held transactions, and then ends those.
func (r *appRun) startListener() (stop func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	for range r.app.heldTxs {
		tx, err := r.db.BeginTx(r.t.Context(), nil)
		require.NoError(r.t, err)
		defer tx.Rollback()
		_, err = tx.ExecContext(ctx, "select 1")
		require.NoError(r.t, err)
	}
	started, ended := make(chan struct{}), make(chan error, 1)
	go func() { ended <- r.listen(ctx, sync.OnceFunc(func() { close(started) })) }() // stop ends it
	select {
	case <-started:
	case <-time.After(listenerStartTimeout):
		r.history.listenErr = fmt.Errorf("it hasn't started after %v", listenerStartTimeout)
	}
	return func() {
		virtualtime.Sleep(deliveryTime)
		cancel()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			r.history.listenErr = fmt.Errorf("it has ended: %w", err)
		}
	}
}

// deliveryTime is enough for a notification to reach a listener after its commit.
const deliveryTime = 5 * time.Millisecond

func (r *appRun) listen(ctx context.Context, onConnect func()) error {
	if !r.history.onPgx {
		listener := driver.Listener{
			Channels:       []string{"news"},
			OnConnect:      func(context.Context) error { onConnect(); return nil },
			OnNotification: r.history.recordNotification,
		}
		return listener.Listen(ctx, r.db)
	}
	conn := r.connect()
	if _, err := conn.Exec(ctx, "listen news"); err != nil {
		return err
	}
	onConnect()
	for {
		n, err := conn.WaitForNotification(ctx)
		if err != nil {
			return err
		}
		_ = r.history.recordNotification(ctx, n)
	}
}

// returnTime is how long after its start a node has its place back at the latest.
const returnTime = health.RampDuration + 4*probeInterval

func (r *appRun) runStage(index int) {
	s := r.app.stages[index]
	if r.history.onPgx && s.change == nodeReturns {
		s.workAt %= health.RampDuration // pgx has no slow start, and idle nodes cost processor time
	}
	defer time.AfterFunc(stageTimeout, r.abort).Stop()
	var workers sync.WaitGroup
	for worker, tasks := range s.workers {
		var jobs []*job
		for i := range tasks {
			jobs = append(jobs, &job{name: fmt.Sprintf("%d.%d.%d", index+1, worker+1, i+1), db: r.db, stmt: &r.stmt, onPgx: r.history.onPgx})
		}
		r.history.jobs = append(r.history.jobs, jobs...)
		workers.Go(func() { // ends with its tasks, or by stageTimeout
			virtualtime.Sleep(s.workAt)
			for i, j := range jobs {
				j.run(tasks[i])
			}
		})
	}
	virtualtime.Sleep(s.changeAt)
	r.changeNode(s.change)
	workers.Wait()
}

// stageTimeout ends a stage that hangs. Calls have no deadline: database/sql would watch it in a goroutine
// that can wait for a mutex, which stops the virtual clock.
const stageTimeout = 30 * time.Second

// abort makes all calls fail.
func (r *appRun) abort() {
	r.t.Errorf("a stage hasn't ended after %v\n%s", stageTimeout, r.app.replayCommand())
	_ = r.sim.Close()
}

func (r *appRun) changeNode(change nodeChange) {
	switch change {
	case nodeKilled:
		r.history.leftAt = time.Now()
		r.restart = r.sim.Node(r.app.leavingNode).Kill()
	case nodeDrained:
		r.history.leftAt = time.Now()
		restart, err := r.sim.Node(r.app.leavingNode).Drain(r.t.Context())
		require.NoError(r.t, err)
		r.restart = restart
	case nodeReturns:
		r.history.returnedAt = time.Now()
		r.restart()
		if !r.history.onPgx {
			virtualtime.Sleep(returnTime)
		}
	}
}

func (r *appRun) readRows() {
	var id, n, balance int
	rows, _ := r.connect().Query(r.t.Context(), "select id, n, balance from accounts")
	_, err := pgx.ForEachRow(rows, []any{&id, &n, &balance}, func() error {
		r.history.counters[id] = n
		r.history.balance += balance
		return nil
	})
	require.NoError(r.t, err)
}
