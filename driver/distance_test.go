package driver_test

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// BenchmarkAtADistance compares the driver with pgx's stdlib on nodes that are milliseconds away.
// "At a distance" in figures.md has the method. It takes about six minutes:
//
//	go test ./driver -run '^$' -bench AtADistance -benchtime 1x -v
//
// Both drivers get the same list of hosts and new pools, and run one after the other. Benchtime is
// the number of such rounds, of which the one with the median ratio is reported. The goals are 0.95 of
// pgx's throughput, 1.15 times its mean time plus a millisecond, and 48 connections on the loopback.
//
// A relay makes the distances. Reads on several nodes use standbys with read_from=any. The inputs with
// the one writer use independent servers with engine=synchronous, so their commits wait for no replication.
//
// With 500_readers, half of the extra CPU time of a call is in no single function. It is probably cache
// misses: each waiting goroutine has a handle and a deep stack, while pgx's wait before they have a
// connection. A hard limit of 16 connections, more idle handles, ordinary system calls and leaving out
// the check of an idle socket each changed the ratio by no more than it varies between runs.
func BenchmarkAtADistance(b *testing.B) {
	lines := []string{
		"| input | servers | pgx | anywriter | ratio | most connections, pgx | anywriter |",
		"|---|---|---|---|---|---|---|",
	}
	run := func(servers string, start func(*testing.B, distantInput) distantCluster, inputs []distantInput) {
		for _, in := range inputs {
			b.Run(servers+"/"+in.name, func(b *testing.B) {
				c := in.compare(b, start(b, in))
				lines = append(lines, fmt.Sprintf("| %s | %s | %s | %s | %.2f | %d | %d |", in.text, servers,
					in.figure(c.theirs), in.figure(c.ours), c.ratio, c.theirs.peakConns, c.ours.peakConns))
			})
		}
	}
	run("PostgreSQL", startDistantPostgres, slices.Concat(distantInputs(), loopbackInputs()))
	run("simulator", startDistantSim, distantInputs())
	b.Log("\n" + strings.Join(lines, "\n"))
}

// distantInput is a load, and the distances of the nodes that it runs on.
type distantInput struct {
	name, text string
	// roundTrips has the distance of each node, in the order of the list. 0 is the plain loopback.
	roundTrips []time.Duration
	// oneWriterLast puts the one writer at the end of the list.
	oneWriterLast bool
	// params are keys for the driver.
	params []string

	callers int
	call    distantCall
	// pause, if set, is the time between the starts of a caller's calls. Each caller then has a pool of its own.
	pause time.Duration
	// maxOpen is the argument of SetMaxOpenConns. pgxMaxOpen, if set, replaces it for pgx.
	maxOpen, pgxMaxOpen int

	// Calls count if they end within window, which begins rampUp after the load's start.
	rampUp, window time.Duration
	// comparesTime is set if the mean time of a call is compared, and not the throughput.
	comparesTime bool
}

// distantCall is one call of the program. Each caller has a row of its own.
type distantCall func(b *testing.B, db *sql.DB, row int) error

const (
	// slotsRampUp is the time that the driver has to find the number of slots for a load.
	slotsRampUp = 3 * time.Second
	// loginRampUp is enough for the logins of a load that needs no further slots.
	loginRampUp = time.Second
	// distantWindow is at least eight times the longest call.
	distantWindow = 2 * time.Second
	// distantMaxConnections leaves room for 200 callers, although the driver takes only half of it.
	distantMaxConnections = 400
)

func distantInputs() []distantInput {
	const ms = time.Millisecond
	zones := []time.Duration{8 * ms, 20 * ms, 60 * ms}
	return []distantInput{
		{
			name: "50_readers", text: "`SetMaxOpenConns(50)`, 50 readers, a server 10 ms away",
			roundTrips: []time.Duration{10 * ms}, callers: 50, maxOpen: 50, call: readOwnRow,
			rampUp: slotsRampUp, window: distantWindow,
		},
		{
			name: "80_readers", text: "`SetMaxOpenConns(80)`, 80 readers, a server 30 ms away",
			roundTrips: []time.Duration{30 * ms}, callers: 80, maxOpen: 80, call: readOwnRow,
			rampUp: slotsRampUp, window: distantWindow,
		},
		{
			name: "five_statements", text: "50 callers with five statements in a transaction, 4 ms away",
			roundTrips: []time.Duration{4 * ms}, callers: 50, call: plainTransaction(5, 0),
			rampUp: slotsRampUp, window: distantWindow,
		},
		{
			name: "five_statements_later", text: "the same after 10 s",
			roundTrips: []time.Duration{4 * ms}, callers: 50, call: plainTransaction(5, 0),
			rampUp: 10 * time.Second, window: distantWindow,
		},
		{
			name: "five_statements_sized", text: "the same with `max_conns_per_node=50`",
			roundTrips: []time.Duration{4 * ms}, params: []string{"max_conns_per_node=50"}, callers: 50, call: plainTransaction(5, 0),
			rampUp: slotsRampUp, window: distantWindow,
		},
		{
			name: "other_service", text: "40 transactions that each wait 20 ms for another service, on the loopback",
			roundTrips: []time.Duration{0}, callers: 40, call: plainTransaction(2, 20*ms),
			rampUp: slotsRampUp, window: distantWindow,
		},
		{
			// Ten pools make a hundred calls in ten seconds. The last pool begins after 0.9 s.
			name: "one_read_a_second", text: "nodes at 2, 70 and 140 ms; one read a second",
			roundTrips: []time.Duration{2 * ms, 70 * ms, 140 * ms}, callers: 10, pause: time.Second, call: readOwnRow,
			rampUp: 2 * loginRampUp, window: 10 * time.Second, comparesTime: true,
		},
		{
			name: "8_callers", text: "nodes at 8, 20 and 60 ms; eight readers",
			roundTrips: zones, callers: 8, call: readOwnRow,
			rampUp: loginRampUp, window: distantWindow, comparesTime: true,
		},
		{
			name: "40_callers", text: "nodes at 8, 20 and 60 ms; 40 readers",
			roundTrips: zones, callers: 40, call: readOwnRow,
			rampUp: slotsRampUp, window: distantWindow, comparesTime: true,
		},
		{
			name: "farthest_first", text: "nodes at 60, 20 and 8 ms, in that order; eight readers",
			roundTrips: []time.Duration{60 * ms, 20 * ms, 8 * ms}, callers: 8, call: readOwnRow,
			rampUp: loginRampUp, window: distantWindow, comparesTime: true,
		},
		{
			name: "far_one_writer", text: "nodes at 8, 20 and 60 ms, and the one writer is the farthest: a plain transaction",
			roundTrips: zones, oneWriterLast: true, callers: 8, call: plainTransaction(3, 0),
			rampUp: loginRampUp, window: distantWindow, comparesTime: true,
		},
		{
			name: "listed_one_writer", text: "the same with `writer_order=listed`",
			roundTrips: zones, oneWriterLast: true, params: []string{"writer_order=listed"}, callers: 8, call: plainTransaction(3, 0),
			rampUp: loginRampUp, window: distantWindow, comparesTime: true,
		},
	}
}

// loopbackInputs are loads that further connections don't help. pgx has the limit that a careful program
// would set, and the driver usually none.
func loopbackInputs() []distantInput {
	countRows := func(_ *testing.B, db *sql.DB, _ int) error {
		var n int
		return db.QueryRow("select count(*) from generate_series(1, 10000)").Scan(&n)
	}
	return []distantInput{
		{
			name: "500_readers", text: "500 callers of a short read on the loopback; pgx has 16 connections",
			roundTrips: []time.Duration{0}, callers: 500, pgxMaxOpen: costGoroutines, call: readOwnRow,
			rampUp: slotsRampUp, window: distantWindow,
		},
		{
			name: "500_readers_limited", text: "the same with `SetMaxOpenConns(16)` for both",
			roundTrips: []time.Duration{0}, callers: 500, maxOpen: costGoroutines, call: readOwnRow,
			rampUp: slotsRampUp, window: distantWindow,
		},
		{
			name: "saturated_server", text: "300 callers saturate a server on the loopback; pgx has 16 connections",
			roundTrips: []time.Duration{0}, callers: 300, pgxMaxOpen: costGoroutines, call: countRows,
			rampUp: slotsRampUp, window: distantWindow,
		},
	}
}

const (
	distantTable = "create table distant (id int primary key, n bigint); insert into distant select generate_series(0, 499), 0"
	distantRead  = "select n from distant where id = $1"
	distantWrite = "update distant set n = n + 1 where id = $1"
)

func readOwnRow(_ *testing.B, db *sql.DB, row int) error {
	var n int
	return db.QueryRow(distantRead, row).Scan(&n)
}

// plainTransaction is a sql.Tx whose last statement writes. Before that, the program waits for another service.
func plainTransaction(statements int, otherService time.Duration) distantCall {
	return func(b *testing.B, db *sql.DB, row int) error {
		tx, err := db.Begin()
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }() // the statement's error counts
		for range statements - 1 {
			var n int
			if err := tx.QueryRow(distantRead, row).Scan(&n); err != nil {
				return err
			}
		}
		if otherService > 0 {
			longtest.Elapse(b, otherService)
		}
		if _, err := tx.Exec(distantWrite, row); err != nil {
			return err
		}
		return tx.Commit()
	}
}

// distantCluster is the nodes of an input, at their distances.
type distantCluster struct {
	dsn string
	// params are the keys that the driver needs to use all nodes.
	params []string
	// conns counts the connections of clients on all nodes.
	conns func() int
}

// startDistantPostgres starts servers, each behind a relay that delays both directions.
//
// PostgreSQL has one writer, so reads run on a primary and its standbys with read_from=any. For a
// one writer, independent servers are declared a synchronous cluster. That works because all
// transactions use one node, but their commits don't pay for replication.
func startDistantPostgres(b *testing.B, in distantInput) distantCluster {
	var c distantCluster
	var servers []*pgtest.Server
	for i := range in.roundTrips {
		if i > 0 && !in.oneWriterLast {
			servers, c.params = append(servers, servers[0].Standby(b)), []string{"read_from=any"}
			continue
		}
		servers = append(servers, pgtest.Start(b, pgtest.Options{MaxConnections: distantMaxConnections}))
		_, err := openStdlib(b, servers[i].DSN()).Exec(distantTable)
		require.NoError(b, err)
	}
	if in.oneWriterLast {
		c.params = []string{"engine=synchronous"}
	}
	if in.roundTrips[0] == 0 {
		control := openStdlib(b, servers[0].DSN()+"&application_name=control")
		return distantCluster{dsn: servers[0].DSN() + "&application_name=load", conns: func() (n int) {
			require.NoError(b, control.QueryRow("select count(*) from pg_stat_activity where application_name like 'load%'").Scan(&n))
			return n
		}}
	}

	var addrs []string
	relays := map[string]*faultproxy.Proxy{}
	for _, s := range servers {
		relay := drivertest.StartProxy(b, s.Addr())
		addrs = append(addrs, relay.Addr().String())
		relays[relay.Addr().String()] = relay
	}
	dsnOf := func(addrs []string) string {
		return strings.Replace(servers[0].DSN(), servers[0].Addr(), strings.Join(addrs, ","), 1)
	}
	if in.oneWriterLast {
		addrs = withOneWriterLast(b, drivertest.WithParams(dsnOf(addrs), c.params...), addrs)
	}
	for i, addr := range addrs {
		relays[addr].SetLatency(faultproxy.ToServer, in.roundTrips[i]/2)
		relays[addr].SetLatency(faultproxy.ToClient, in.roundTrips[i]/2)
	}
	c.dsn = dsnOf(addrs)
	c.conns = func() (n int) {
		for _, relay := range relays {
			n += int(relay.Stats().Open)
		}
		return n
	}
	return c
}

// startDistantSim starts a simulated cluster on TCP, whose own network delays the clients.
func startDistantSim(b *testing.B, in distantInput) distantCluster {
	sim, err := simnode.Start(b.Context(), simnode.Config{Nodes: len(in.roundTrips), MaxConnections: distantMaxConnections})
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, sim.Close()) })
	control := openStdlib(b, sim.DSN())
	_, err = control.Exec(distantTable)
	require.NoError(b, err)
	require.NoError(b, control.Close())

	var numbered []string
	for _, node := range sim.Nodes() {
		numbered = append(numbered, node.Addr())
	}
	addrs := numbered
	if in.oneWriterLast {
		addrs = withOneWriterLast(b, sim.DSN(), addrs)
	}
	for i, addr := range addrs {
		_, err := sim.SetLatency(simnode.AtClients(), simnode.AtNode(1+slices.Index(numbered, addr)), in.roundTrips[i]/2, 0)
		require.NoError(b, err)
	}
	return distantCluster{
		dsn: strings.Replace(sim.DSN(), strings.Join(numbered, ","), strings.Join(addrs, ","), 1),
		conns: func() (n int) {
			for _, node := range sim.Nodes() {
				n += node.Status().Connections
			}
			return n
		},
	}
}

// withOneWriterLast asks the driver which of the addresses is the one writer by default, and moves it to the end.
func withOneWriterLast(b *testing.B, dsn string, addrs []string) []string {
	db := drivertest.OpenDSN(b, dsn)
	defer db.Close()
	conn, err := db.Conn(b.Context())
	require.NoError(b, err)
	defer conn.Close()
	tx, err := conn.BeginTx(b.Context(), nil) // an autocommit statement may use any writer
	require.NoError(b, err)
	defer func() { require.NoError(b, tx.Rollback()) }()
	_, err = tx.Exec(distantWrite, 0)
	require.NoError(b, err)
	explanation, err := driver.Explain(conn)
	require.NoError(b, err)
	i := slices.Index(addrs, explanation.Node)
	require.GreaterOrEqual(b, i, 0, "the one writer is %s", explanation.Node)
	return slices.Concat(addrs[:i], addrs[i+1:], addrs[i:i+1])
}

func openStdlib(b *testing.B, dsn string) *sql.DB {
	db, err := sql.Open("pgx", dsn)
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, db.Close()) })
	return db
}

// distantResult is what one driver has made of an input.
type distantResult struct {
	perSecond float64
	mean, p99 time.Duration
	// peakConns is the most connections of one pool at a time, those for probes included.
	peakConns int
}

// distantRound has the results of both drivers, and the ratio of the figure that the input compares.
type distantRound struct {
	theirs, ours distantResult
	ratio        float64
}

// compare measures both drivers as often as b wants, and reports the round with the median ratio.
func (in distantInput) compare(b *testing.B, c distantCluster) distantRound {
	ourDSN := drivertest.WithParams(c.dsn, slices.Concat(c.params, in.params)...)
	if _, err := driver.ParseConfig(ourDSN); err != nil {
		b.Skip(err) // the benchmark is also copied into releases that lack a key
	}
	var rounds []distantRound
	for b.Loop() {
		r := distantRound{
			theirs: in.measure(b, c, "pgx", c.dsn, cmp.Or(in.pgxMaxOpen, in.maxOpen)),
			ours:   in.measure(b, c, "anywriter", ourDSN, in.maxOpen),
		}
		r.ratio = r.ours.perSecond / r.theirs.perSecond
		if in.comparesTime {
			r.ratio = float64(r.ours.mean) / float64(r.theirs.mean)
		}
		rounds = append(rounds, r)
	}
	slices.SortFunc(rounds, func(a, b distantRound) int { return cmp.Compare(a.ratio, b.ratio) })
	median := rounds[len(rounds)/2]

	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median.ratio, "ratio")
	for prefix, r := range map[string]distantResult{"pgx-": median.theirs, "": median.ours} {
		b.ReportMetric(float64(r.peakConns), prefix+"conns")
		b.ReportMetric(r.p99.Seconds()*1e3, prefix+"p99-ms")
		if in.comparesTime {
			b.ReportMetric(r.mean.Seconds()*1e3, prefix+"mean-ms")
		} else {
			b.ReportMetric(r.perSecond, prefix+"calls/s")
		}
	}
	return median
}

// figure is a result as a cell of the table.
func (in distantInput) figure(r distantResult) string {
	if in.comparesTime {
		return fmt.Sprintf("%.1f ms, p99 %.0f ms", r.mean.Seconds()*1e3, r.p99.Seconds()*1e3)
	}
	return fmt.Sprintf("%.0f a second", r.perSecond)
}

// measure runs the load on new pools of one driver.
func (in distantInput) measure(b *testing.B, c distantCluster, driverName, dsn string, maxOpen int) distantResult {
	require.Eventually(b, func() bool { return c.conns() == 0 }, 20*time.Second, 10*time.Millisecond, "earlier connections stay open")
	pools := make([]*sql.DB, 1)
	if in.pause > 0 {
		pools = make([]*sql.DB, in.callers)
	}
	for i := range pools {
		db, err := sql.Open(driverName, dsn)
		require.NoError(b, err)
		defer db.Close()
		db.SetMaxOpenConns(maxOpen)
		db.SetMaxIdleConns(in.callers) // with the default of 2, pgx would mostly log in
		pools[i] = db
	}

	from := time.Now().Add(in.rampUp)
	until := from.Add(in.window)
	times, errs := make([][]time.Duration, in.callers), make([]error, in.callers)
	var callers sync.WaitGroup
	for i := range in.callers {
		callers.Go(func() { times[i], errs[i] = in.runCaller(b, pools[i%len(pools)], i, from, until) }) // ends at until
	}
	peakConns := 0
	for ; time.Now().Before(until); longtest.Elapse(b, 100*time.Millisecond) {
		peakConns = max(peakConns, c.conns())
	}
	callers.Wait()
	require.NoError(b, cmp.Or(errs...), driverName)

	all := slices.Concat(times...)
	require.NotEmpty(b, all, "%s has completed no call", driverName)
	slices.Sort(all)
	var sum time.Duration
	for _, took := range all {
		sum += took
	}
	return distantResult{
		perSecond: float64(len(all)) / in.window.Seconds(),
		mean:      sum / time.Duration(len(all)),
		p99:       all[len(all)*99/100],
		peakConns: (peakConns + len(pools) - 1) / len(pools),
	}
}

// runCaller makes calls, and returns the durations of those that have ended between from and until.
func (in distantInput) runCaller(b *testing.B, db *sql.DB, row int, from, until time.Time) (times []time.Duration, err error) {
	longtest.Elapse(b, in.pause*time.Duration(row)/time.Duration(in.callers)) // the pools don't call at the same moment
	for began := time.Now(); began.Before(until); began = time.Now() {
		if err := in.call(b, db, row); err != nil {
			return nil, err
		}
		ended := time.Now()
		if ended.After(from) && ended.Before(until) {
			times = append(times, ended.Sub(began))
		}
		if in.pause > 0 {
			longtest.Elapse(b, time.Until(began.Add(in.pause)))
		}
	}
	return times, nil
}

// BenchmarkTxOverLink times transactions of 0 to 5 UPDATEs over a link of 1 and of
// 5 ms each way, in turn with pgx's stdlib over the same link, and reports the
// ratios of the medians:
//
//	go test ./driver -run '^$' -bench TxOverLink -benchtime 20x
//
// A transaction saves one round trip, or two with WithCommit. The commit fence adds none.
func BenchmarkTxOverLink(b *testing.B) {
	dsn := drivertest.SharedDSN(b)
	control := drivertest.OpenPgx(b)
	if _, err := control.Exec("drop table if exists link cascade; create table link (n int); insert into link values (0)"); err != nil {
		b.Fatal(err)
	}
	fence := drivertest.InstallFence(b, dsn, "fences.link")
	for _, delay := range []time.Duration{time.Millisecond, 5 * time.Millisecond} {
		cfg, err := faultproxy.TCP(drivertest.Shared(b).Addr())
		if err != nil {
			b.Fatal(err)
		}
		proxy, err := faultproxy.Start(cfg)
		if err != nil {
			b.Fatal(err)
		}
		defer proxy.Close()
		proxy.SetLatency(faultproxy.ToServer, delay)
		proxy.SetLatency(faultproxy.ToClient, delay)
		far := strings.Replace(dsn, drivertest.Shared(b).Addr(), proxy.Addr().String(), 1)
		ours := drivertest.OpenDSN(b, drivertest.WithParams(far, "synchronous_commit=off"))
		fenced := drivertest.OpenDSN(b, drivertest.WithParams(far, append(fence, "synchronous_commit=off")...))
		theirs, err := sql.Open("pgx", drivertest.WithParams(far, "synchronous_commit=off"))
		if err != nil {
			b.Fatal(err)
		}
		defer theirs.Close()
		for _, statements := range []int{0, 1, 2, 5} {
			b.Run(fmt.Sprintf("%v/%d", delay, statements), func(b *testing.B) {
				benchLink(b, statements, theirs, ours, fenced)
			})
		}
	}
}

// benchLink runs the four ways in turn.
func benchLink(b *testing.B, statements int, theirs, ours, fenced *sql.DB) {
	same := func(ctx context.Context) context.Context { return ctx }
	ways := []struct {
		name string
		db   *sql.DB
		last func(context.Context) context.Context
	}{
		{"stdlib-ms", theirs, same},
		{"ours", ours, same},
		{"WithCommit", ours, driver.WithCommit},
		{"fenced", fenced, same},
		{"fenced+WithCommit", fenced, driver.WithCommit},
	}
	times := make([][]time.Duration, len(ways))
	for _, w := range ways { // the statement is prepared now
		linkTx(b, w.db, max(statements, 1), w.last)
	}
	for b.Loop() {
		for i, w := range ways {
			began := time.Now()
			linkTx(b, w.db, statements, w.last)
			times[i] = append(times[i], time.Since(began))
		}
	}
	median := func(i int) float64 {
		slices.Sort(times[i])
		return float64(times[i][len(times[i])/2])
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(0)/1e6, ways[0].name)
	for i, w := range ways[1:] {
		b.ReportMetric(median(i+1)/median(0), w.name)
	}
}

// linkTx runs one transaction.
func linkTx(b *testing.B, db *sql.DB, statements int, last func(context.Context) context.Context) {
	ctx := context.Background()
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		b.Fatal(err)
	}
	for i := range statements {
		if i == statements-1 {
			ctx = last(ctx)
		}
		if _, err := tx.ExecContext(ctx, "update link set n = n + $1", 1); err != nil {
			b.Fatal(err)
		}
	}
	if err := tx.Commit(); err != nil {
		b.Fatal(err)
	}
}

// openDefaults opens a pool on an in-memory cluster, with the defaults but for keys.
func openDefaults(t *testing.T, sim *simnode.Sim, keys string) *sql.DB {
	t.Helper()
	longtest.CheckClock(t)
	cfg, err := driver.ParseConfig(sim.DSN() + keys)
	require.NoError(t, err)
	cfg.DialFunc = sim.Dial
	return sql.OpenDB(driver.NewConnector(cfg))
}

// TestLongLinksAreNoFault works through the driver on nodes that are far apart.
func TestLongLinksAreNoFault(t *testing.T) {
	for _, latency := range []time.Duration{70 * time.Millisecond, 500 * time.Millisecond} {
		t.Run(fmt.Sprint(latency), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := openDefaults(t, drivertest.StartSim(t, simnode.Config{InMemory: true, Latency: latency}), "")
				defer func() { require.NoError(t, db.Close()) }()
				ctx := context.Background()
				_, err := db.ExecContext(ctx, "create table t (id serial primary key)")
				require.NoError(t, err)
				for want := 1; want <= 10; want++ {
					_, err = db.ExecContext(ctx, "insert into t default values")
					require.NoError(t, err)
					var count int
					require.NoError(t, db.QueryRowContext(ctx, "select count(*) from t").Scan(&count))
					require.Equal(t, want, count)
				}
			})
		})
	}
}
