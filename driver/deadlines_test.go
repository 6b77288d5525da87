package driver_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// The load of BenchmarkDeadlines. A tenth of its statements take longer than tightDeadline.
const (
	tightDeadline   = 25 * time.Millisecond
	tightConns      = 10
	tightPerSecond  = 600
	medianStatement = 7 * time.Millisecond
	meanStatement   = 11 * time.Millisecond
	tightLoadTime   = 4 * time.Second
	// suggestedGrace is cancel_grace, and pgx's DeadlineDelay.
	suggestedGrace = 50 * time.Millisecond

	sleepingWrite = "insert into late select 1 from pg_sleep($1)"
	sleepingRead  = "select 1 from pg_sleep($1)"
)

// BenchmarkDeadlines is the benchmark of "Tight deadlines" in figures.md. It begins calls at a fixed
// rate, whether or not earlier ones have ended. Their statements sleep for a log-normal time, the same for each
// client. A call is possible if its statement is shorter than the deadline. Its lateness counts from the deadline.
//
//	go test ./driver -run '^$' -bench 'Deadlines/load' -benchtime 1x -count 3 -timeout 20m
//	go test ./driver -run '^$' -bench 'Deadlines/cost' -benchtime 300x -count 3
//
// The figures of "A full pool" in docs/benchmarks.md come from benchFullPool:
//
//	go test ./driver -run '^$' -bench 'Deadlines/full' -benchtime 1x -count 3
func BenchmarkDeadlines(b *testing.B) {
	server, _, direct := drivertest.StartSecured(b)
	drivertest.Control(b, server, "create table late (n int)")
	cert, key := drivertest.Certificate(b)
	bouncer := server.Bouncer(b, pgtest.BouncerOptions{Settings: map[string]string{
		"pool_mode": "session", "auth_type": "scram-sha-256",
		"client_tls_sslmode": "allow", "client_tls_cert_file": cert, "client_tls_key_file": key,
	}})
	const distance = 10 * time.Millisecond
	relayConfig, err := faultproxy.TCP(server.Addr())
	require.NoError(b, err)
	relayConfig.PassEncryption = true
	relay, err := faultproxy.Start(relayConfig)
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, relay.Close()) })
	relay.SetLatency(faultproxy.ToServer, distance/2)
	relay.SetLatency(faultproxy.ToClient, distance/2)

	for _, load := range []tightLoad{
		{"Exec", tightExec, direct, 0},
		{"read", tightRead, direct, 0},
		{"transaction", tightTx, direct, 0},
		{"Exec behind PgBouncer", tightExec, strings.Replace(direct, server.Addr(), bouncer.Addr(), 1), 0},
		{"Exec 10 ms away", tightExec, strings.Replace(direct, server.Addr(), relay.Addr().String(), 1), distance},
	} {
		for _, c := range tightClients {
			b.Run(fmt.Sprintf("load/%s/%s", load.name, c.name), func(b *testing.B) {
				c.measure(b, load.dsn, load.work, func(client tightClient, total *tightResult) { load.offer(b, client, total) })
			})
		}
	}
	b.Run("full", func(b *testing.B) { benchFullPool(b, direct) })
	b.Run("cost", func(b *testing.B) { benchCostOfGrace(b, direct) })
}

// benchCostOfGrace compares the time of a call that meets its deadline, with the key and without it.
func benchCostOfGrace(b *testing.B, dsn string) {
	var gangs []gang
	for _, grace := range []time.Duration{0, suggestedGrace} {
		client := openTightDB(b, dsn, grace, new(atomic.Int64))
		gangs = append(gangs, gang{1, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			_, err := client(ctx, tightExec, 0)
			return err
		}})
	}
	costs := compare(b, 160, gangs...)
	b.ReportMetric(float64(costs[1].wall)/float64(costs[0].wall), "time-ratio")
	b.ReportMetric(float64(costs[1].cpu)/float64(costs[0].cpu), "cpu-ratio")
}

type tightWork uint8

const (
	tightExec tightWork = iota
	tightRead
	tightTx
	tightPing
)

// tightClient makes one call whose statement sleeps. atCommit is set if the call's last step may have committed.
type tightClient func(ctx context.Context, work tightWork, seconds float64) (atCommit bool, err error)

// tightClientKind is a library with its setting for late calls.
type tightClientKind struct {
	name  string
	open  func(b *testing.B, dsn string, grace time.Duration, logins *atomic.Int64) tightClient
	grace time.Duration
}

// measure opens a client with all its connections, offers it a load in each round, and reports the results.
func (c tightClientKind) measure(b *testing.B, dsn string, work tightWork, offer func(tightClient, *tightResult)) {
	var logins atomic.Int64
	client := c.open(b, dsn, c.grace, &logins)
	fillPool(b, client, work)
	logins.Store(0)
	var total tightResult
	for b.Loop() {
		offer(client, &total)
	}
	total.report(b)
	b.ReportMetric(float64(logins.Load())/float64(b.N), "logins")
}

var tightClients = []tightClientKind{
	{"stdlib", openTightStdlib, 0},
	{"stdlib with DeadlineDelay", openTightStdlib, suggestedGrace},
	{"DB", openTightDB, 0},
	{"DB with cancel_grace", openTightDB, suggestedGrace},
	{"pgxpool", openTightPgxpool, 0},
	{"pgxpool with DeadlineDelay", openTightPgxpool, suggestedGrace},
	{"Pool", openTightPool, 0},
	{"Pool with cancel_grace", openTightPool, suggestedGrace},
}

// countLogins counts the logins that a configuration begins. A cancel request is none.
func countLogins(config *pgx.ConnConfig, logins *atomic.Int64) {
	build := config.BuildFrontend
	config.BuildFrontend = func(r io.Reader, w io.Writer) *pgproto3.Frontend {
		logins.Add(1)
		return build(r, w)
	}
}

func configurePeer(config *pgx.ConnConfig, delay time.Duration, logins *atomic.Int64) {
	countLogins(config, logins)
	config.BuildContextWatcherHandler = func(conn *pgconn.PgConn) ctxwatch.Handler {
		return &pgconn.DeadlineContextWatcherHandler{Conn: conn.Conn(), DeadlineDelay: delay}
	}
}

func tightConfig(b *testing.B, dsn string, grace time.Duration, logins *atomic.Int64) driver.Config {
	config, err := driver.ParseConfig(drivertest.WithParams(dsn, fmt.Sprint("cancel_grace=", grace)))
	require.NoError(b, err)
	config.Events.Warned = func(string) {} // the advice of the key would split the benchmark's line
	countLogins(config.Nodes[0].Conn, logins)
	return config
}

func openTightStdlib(b *testing.B, dsn string, delay time.Duration, logins *atomic.Int64) tightClient {
	config, err := pgx.ParseConfig(dsn)
	require.NoError(b, err)
	configurePeer(config, delay, logins)
	return tightClientOfDB(b, stdlib.OpenDB(*config))
}

func openTightDB(b *testing.B, dsn string, grace time.Duration, logins *atomic.Int64) tightClient {
	return tightClientOfDB(b, sql.OpenDB(driver.NewConnector(tightConfig(b, dsn, grace, logins))))
}

func openTightPgxpool(b *testing.B, dsn string, delay time.Duration, logins *atomic.Int64) tightClient {
	config, err := pgxpool.ParseConfig(dsn)
	require.NoError(b, err)
	config.MaxConns = tightConns
	configurePeer(config.ConnConfig, delay, logins)
	pool, err := pgxpool.NewWithConfig(b.Context(), config)
	require.NoError(b, err)
	return tightClientOfPool(b, pool)
}

func openTightPool(b *testing.B, dsn string, grace time.Duration, logins *atomic.Int64) tightClient {
	dsn = drivertest.WithParams(dsn, fmt.Sprint("max_conns_per_node=", tightConns))
	pool, err := cluster.Open(b.Context(), tightConfig(b, dsn, grace, logins))
	require.NoError(b, err)
	return tightClientOfPool(b, pool)
}

func tightClientOfDB(b *testing.B, db *sql.DB) tightClient {
	b.Cleanup(func() { require.NoError(b, db.Close()) })
	db.SetMaxOpenConns(tightConns)
	db.SetMaxIdleConns(tightConns)
	return func(ctx context.Context, work tightWork, seconds float64) (bool, error) {
		switch work {
		case tightExec:
			_, err := db.ExecContext(ctx, sleepingWrite, seconds)
			return true, err
		case tightRead:
			return false, db.QueryRowContext(ctx, sleepingRead, seconds).Scan(new(int))
		case tightPing:
			return false, db.PingContext(ctx)
		}
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return false, err
		}
		defer tx.Rollback()
		if _, err := tx.ExecContext(ctx, sleepingWrite, seconds); err != nil {
			return false, err
		}
		return true, tx.Commit()
	}
}

func tightClientOfPool(b *testing.B, pool interface {
	Exec(context.Context, string, ...any) (pgconn.CommandTag, error)
	QueryRow(context.Context, string, ...any) pgx.Row
	Begin(context.Context) (pgx.Tx, error)
	Ping(context.Context) error
	Close()
},
) tightClient {
	b.Cleanup(pool.Close)
	return func(ctx context.Context, work tightWork, seconds float64) (bool, error) {
		switch work {
		case tightExec:
			_, err := pool.Exec(ctx, sleepingWrite, seconds)
			return true, err
		case tightRead:
			return false, pool.QueryRow(ctx, sleepingRead, seconds).Scan(new(int))
		case tightPing:
			return false, pool.Ping(ctx)
		}
		tx, err := pool.Begin(ctx)
		if err != nil {
			return false, err
		}
		defer tx.Rollback(context.WithoutCancel(ctx)) // with an ended context, pgx would close the connection
		if _, err := tx.Exec(ctx, sleepingWrite, seconds); err != nil || ctx.Err() != nil {
			return false, cmp.Or(err, ctx.Err()) // and so would its Commit
		}
		return true, tx.Commit(ctx)
	}
}

// fillPool opens all connections of a client, and prepares the statement on each.
func fillPool(b *testing.B, client tightClient, work tightWork) {
	all := gang{tightConns, func(ctx context.Context) error {
		_, err := client(ctx, work, 0.2)
		return err
	}}
	require.NoError(b, all.run(3))
}

type tightLoad struct {
	name string
	work tightWork
	dsn  string
	// roundTrips is the time of a call's round trips.
	roundTrips time.Duration
}

// offer runs the load once, and adds its calls to a result.
func (l tightLoad) offer(b *testing.B, client tightClient, result *tightResult) {
	random := rand.New(rand.NewPCG(1, 1))
	gap := time.Second / tightPerSecond * (meanStatement + l.roundTrips) / meanStatement // so the connections are as busy at a distance
	var calls sync.WaitGroup
	began := time.Now()
	for i := range tightLoadTime / gap {
		statement := time.Duration(float64(medianStatement) * math.Exp(random.NormFloat64()))
		longtest.Elapse(b, time.Until(began.Add(i*gap)))
		calls.Go(func() { // ends with its deadline and grace
			deadline := time.Now().Add(tightDeadline + l.roundTrips)
			ctx, cancel := context.WithDeadline(context.Background(), deadline)
			defer cancel()
			atCommit, err := client(ctx, l.work, statement.Seconds())
			result.add(statement < tightDeadline, time.Since(deadline), atCommit, err)
		})
	}
	calls.Wait()
}

// tightResult is safe for concurrent use.
type tightResult struct {
	mu                        sync.Mutex
	possible, inTime, unknown int
	// lateness has that of each call that hasn't succeeded in time.
	lateness []time.Duration
}

func (r *tightResult) add(possible bool, lateness time.Duration, atCommit bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if possible {
		r.possible++
	}
	if err == nil && lateness <= 0 {
		r.inTime++
		return
	}
	r.lateness = append(r.lateness, max(lateness, 0))
	outcome := driver.OutcomeOf(err)
	inLogin := errors.As(err, new(*pgconn.ConnectError)) // SafeToRetry doesn't accept a login's timeout
	mayBeSent := pgconn.Timeout(err) && !pgconn.SafeToRetry(err) && !inLogin
	lostByPgx := outcome == driver.Unknown && atCommit && mayBeSent
	if outcome == driver.CommitSent || lostByPgx {
		r.unknown++
	}
}

func (r *tightResult) percentInTime() float64 { return 100 * float64(r.inTime) / float64(r.possible) }

func (r *tightResult) report(b *testing.B) {
	slices.Sort(r.lateness)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(r.percentInTime(), "%-in-time")
	b.ReportMetric(float64(r.unknown)/float64(b.N), "unknown")
	b.ReportMetric(r.lateness[len(r.lateness)/2].Seconds()*1e3, "median-ms-late")
	b.ReportMetric(r.lateness[len(r.lateness)*99/100].Seconds()*1e3, "p99-ms-late")
}
