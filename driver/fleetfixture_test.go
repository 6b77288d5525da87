package driver_test

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// fleetTable has a row for each caller.
const fleetTable = "create table fleet (id int primary key, n bigint); insert into fleet select generate_series(0, 99), 0"

// fleetServers is a primary and its two standbys, with TLS, passwords and max_connections=100. The fleet has
// the role app, and another program the role visitor. Neither may use the superusers' three reserved sessions.
type fleetServers struct {
	servers []*pgtest.Server
	// controls has a superuser's session on each server.
	controls []*sql.DB
}

func startFleetServers(t testing.TB) fleetServers {
	primary, _, _ := drivertest.StartSecured(t)
	require.NoError(t, primary.Set("log_connections", "on"))
	const roles = "create user app password 'secret'; create user visitor password 'secret'; grant all on fleet to app"
	for statement := range strings.SplitSeq(fleetTable+"; "+roles, "; ") {
		drivertest.Control(t, primary, statement)
	}
	s := fleetServers{servers: []*pgtest.Server{primary, primary.Standby(t), primary.Standby(t)}}
	return s.withControls(t)
}

// withControls returns the same servers with new control sessions, which last as long as t.
func (s fleetServers) withControls(t testing.TB) fleetServers {
	s.controls = nil
	for _, server := range s.servers {
		db, err := sql.Open("pgx", server.DSN())
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, db.Close()) })
		s.controls = append(s.controls, db)
	}
	return s
}

func fleetDSN(user string, servers ...*pgtest.Server) string {
	var addrs []string
	for _, server := range servers {
		addrs = append(addrs, server.Addr())
	}
	return fmt.Sprintf("postgres://%s:secret@%s/postgres?sslmode=require", user, strings.Join(addrs, ","))
}

// dsn is the fleet's data source name. The primary comes first, which is the best case for pgx.
func (s fleetServers) dsn() string { return fleetDSN("app", s.servers...) }

// processes returns the process IDs of the fleet's sessions on a server.
func (s fleetServers) processes(t testing.TB, server int) []string {
	var pids sql.NullString
	assert.NoError(t, s.controls[server].QueryRow("select string_agg(pid::text, ' ') from pg_stat_activity where usename = 'app'").Scan(&pids))
	return strings.Fields(pids.String)
}

// sessions counts the fleet's sessions on all servers.
func (s fleetServers) sessions(t testing.TB) (n int) {
	for i := range s.servers {
		n += len(s.processes(t, i))
	}
	return n
}

// awaitEmpty waits until the sessions of a closed fleet have ended.
func (s fleetServers) awaitEmpty(t testing.TB) {
	require.Eventually(t, func() bool { return s.sessions(t) == 0 }, time.Minute, 20*time.Millisecond)
}

// cpuTime returns the processor time that the fleet's open sessions have used. It needs Linux.
func (s fleetServers) cpuTime(t testing.TB) (sum time.Duration) {
	for i := range s.servers {
		for _, pid := range s.processes(t, i) {
			used, err := pgtest.ProcessCPUTime(pid)
			if err != nil {
				t.Skip(err)
			}
			sum += used
		}
	}
	return sum
}

// admitsVisitor reports whether another program can log in to every server.
func (s fleetServers) admitsVisitor(t testing.TB) bool {
	for _, server := range s.servers {
		conn, err := pgx.Connect(t.Context(), fleetDSN("visitor", server))
		if err != nil {
			return false
		}
		require.NoError(t, conn.Close(t.Context()))
	}
	return true
}

// fleetLogins counts the fleet's logins since the servers were created.
func fleetLogins(servers ...*pgtest.Server) (n int) {
	for _, server := range servers {
		n += strings.Count(server.Log(), "connection authorized: user=app")
	}
	return n
}

// fleet is the instances of a program. Each is a sql.DB with a connector of its own.
type fleet struct {
	instances []*sql.DB
	// conns is each instance's SetMaxOpenConns and SetMaxIdleConns.
	conns int
	// network opens the connections. It may be replaced before the first call.
	network func(ctx context.Context, network, address string) (net.Conn, error)

	dials, succeeded, failed atomic.Int64
}

// openFleet opens instances with the driver "pgx" or "anywriter". They haven't connected yet.
func openFleet(t testing.TB, driverName, dsn string, instances, conns int) *fleet {
	f := &fleet{conns: conns, network: new(net.Dialer).DialContext}
	t.Cleanup(f.close)
	for range instances {
		db := f.openInstance(t, driverName, dsn)
		db.SetMaxOpenConns(conns)
		db.SetMaxIdleConns(conns)
		f.instances = append(f.instances, db)
	}
	return f
}

func (f *fleet) openInstance(t testing.TB, driverName, dsn string) *sql.DB {
	if driverName == "pgx" {
		config, err := pgx.ParseConfig(drivertest.WithParams(dsn, "target_session_attrs=read-write"))
		require.NoError(t, err)
		config.DialFunc = f.dial
		return stdlib.OpenDB(*config)
	}
	config, err := driver.ParseConfig(dsn)
	require.NoError(t, err)
	config.DialFunc = f.dial
	return sql.OpenDB(driver.NewConnector(config))
}

func (f *fleet) dial(ctx context.Context, network, address string) (net.Conn, error) {
	f.dials.Add(1)
	return f.network(ctx, network, address)
}

func (f *fleet) close() {
	f.eachCaller(1, func(db *sql.DB, _ int) { _ = db.Close() }) // a server may have ended a session first
}

// eachCaller runs a number of callers on each instance, all at once, and waits for them.
func (f *fleet) eachCaller(perInstance int, caller func(db *sql.DB, row int)) {
	var callers sync.WaitGroup
	for row := range perInstance * len(f.instances) {
		callers.Go(func() { caller(f.instances[row/perInstance], row) }) // ends with caller
	}
	callers.Wait()
}

// fleetCall is one call of the program.
type fleetCall func(ctx context.Context, db *sql.DB, row int) error

// call makes a call and counts its result.
func (f *fleet) call(call fleetCall, timeout time.Duration, db *sql.DB, row int) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if call(ctx, db, row) == nil {
		f.succeeded.Add(1)
	} else {
		f.failed.Add(1)
	}
}

// startInTurn makes one write on each instance, one after the other, as in a rolling deployment.
func (f *fleet) startInTurn() {
	for row, db := range f.instances {
		f.call(fleetWrite, fleetTimeout, db, row)
	}
}

// keepBusy repeats a call on every connection until stop is called.
func (f *fleet) keepBusy(call fleetCall) (stop func()) {
	var stopped atomic.Bool
	var load sync.WaitGroup
	load.Go(func() { // ends with stop
		f.eachCaller(f.conns, func(db *sql.DB, row int) {
			for !stopped.Load() {
				f.call(call, fleetTimeout, db, row)
			}
		})
	})
	return func() {
		stopped.Store(true)
		load.Wait()
	}
}

// offer begins calls at a fixed rate, whether or not earlier ones have ended, and waits for them. Each has
// a deadline of a second.
func (f *fleet) offer(t testing.TB, call fleetCall, perSecond float64, duration time.Duration) {
	f.begin(t, call, perSecond, duration).Wait()
}

// begin is offer, but returns when the last call has begun.
func (f *fleet) begin(t testing.TB, call fleetCall, perSecond float64, duration time.Duration) (calls *sync.WaitGroup) {
	calls = new(sync.WaitGroup)
	began, gap := time.Now(), time.Duration(float64(time.Second)/perSecond)
	for i := range int(duration / gap) {
		longtest.Elapse(t, time.Until(began.Add(time.Duration(i)*gap)))
		row := i % len(f.instances)
		calls.Go(func() { f.call(call, time.Second, f.instances[row], row) }) // ends with its deadline
	}
	return calls
}

// The size of the fleet that overloads its primary.
const overloadInstances, overloadConns = 12, 6

// overloadResult counts the calls of fleet.overload.
type overloadResult struct {
	succeeded, failed int64
	// succeededAfterwards and failedAfterwards count those of them that began after the overload.
	succeededAfterwards, failedAfterwards int64
}

// succeededDuring counts the successes without those of the recovery, which would hide a loss.
func (r overloadResult) succeededDuring() int64 { return r.succeeded - r.succeededAfterwards }

// overload offers 150 % of a server's capacity for 8 s, and then 60 % for 4 s. capacity is in calls a second.
func (f *fleet) overload(t testing.TB, call fleetCall, capacity float64) overloadResult {
	succeeded, failed := f.succeeded.Load(), f.failed.Load()
	var succeededAfterwards, failedAfterwards atomic.Int64
	calls := f.begin(t, call, 1.5*capacity, 8*time.Second)
	f.offer(t, func(ctx context.Context, db *sql.DB, row int) error {
		err := call(ctx, db, row)
		if err != nil {
			failedAfterwards.Add(1)
		} else {
			succeededAfterwards.Add(1)
		}
		return err
	}, 0.6*capacity, 4*time.Second)
	calls.Wait()
	return overloadResult{f.succeeded.Load() - succeeded, f.failed.Load() - failed, succeededAfterwards.Load(), failedAfterwards.Load()}
}

const (
	// fleetTimeout leaves time for a hundred logins at once on two cores.
	fleetTimeout = 3 * time.Second
	fleetUpdate  = "update fleet set n = n + 1 where id = $1"
)

func fleetWrite(ctx context.Context, db *sql.DB, row int) error {
	_, err := db.ExecContext(ctx, fleetUpdate, row)
	return err
}

// fleetTransaction waits 100 ms for another service. That keeps its connection busy, but not the processors.
func fleetTransaction(t testing.TB) fleetCall {
	return func(ctx context.Context, db *sql.DB, row int) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }() // the statement's error counts
		if _, err := tx.ExecContext(ctx, fleetUpdate, row); err != nil {
			return err
		}
		longtest.Elapse(t, 100*time.Millisecond)
		return tx.Commit()
	}
}

// fleetComputation takes about 10 ms of the server's processor time.
func fleetComputation(ctx context.Context, db *sql.DB, _ int) error {
	var n int
	return db.QueryRowContext(ctx, "select count(*) from generate_series(1, 100000)").Scan(&n)
}
