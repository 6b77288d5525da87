package main

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/meshrecord"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// shopSchema has a serial key, an identity, names that need quotes, and partitions.
const shopSchema = `
create table orders (id serial primary key, note text, at timestamptz default now());
create table "Order's ""Lines""" ("the id" bigint generated always as identity primary key, code text unique);
create table counter (id int primary key, n int not null);
create table events (id serial primary key) partition by range (id);
create table early_events partition of events for values from (1) to (100);
grant all on all tables in schema public to app;
grant all on all sequences in schema public to app`

// meshPatienceOfTests only guards against a hang.
const meshPatienceOfTests = time.Minute

// shop is a mesh with shopSchema. It uses PostgreSQL's own subscriptions if those can form a mesh, and
// otherwise pglogical. Its first server is the writer at the start.
type shop struct {
	t           *testing.T
	servers     []*pgtest.Server
	isPglogical bool
	database    string
}

func startShop(t *testing.T, size int) *shop {
	m := startShopServers(t, size)
	m.setUp()
	return m
}

// startShopServers returns a shop whose servers aren't linked yet.
func startShopServers(t *testing.T, size int) *shop {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	found, _ := pgtest.Find()
	m := &shop{t: t, isPglogical: found.Major < 16, database: "postgres"}
	for range size {
		m.servers = append(m.servers, m.startServer())
	}
	return m
}

func (m *shop) startServer() (s *pgtest.Server) {
	if m.isPglogical {
		s = pgtest.StartPglogical(m.t, pgtest.Options{Settings: map[string]string{"pglogical.synchronous_commit": "off", "max_prepared_transactions": "2"}})
	} else {
		s = pgtest.Start(m.t, pgtest.Options{Settings: map[string]string{
			"max_prepared_transactions": "2",
			"wal_level":                 "logical", "wal_retrieve_retry_interval": "200ms", "max_logical_replication_workers": "8", "max_worker_processes": "16",
		}})
	}
	runScript(m.t, s, "create role app login")
	return s
}

// setUp makes the shop's database a mesh.
func (m *shop) setUp() {
	m.linkServers()
	m.succeeds("mesh install --grant app", "writer_order=listed")
}

// linkServers is setUp without the table anywriter.writer.
func (m *shop) linkServers() {
	for _, s := range m.servers {
		m.publish(s)
	}
	m.eachPair(func(to, from *pgtest.Server) { m.subscribe(to, from, false) })
	m.exec(m.servers[0], "insert into counter values (1, 0)")
}

func (m *shop) publish(s *pgtest.Server) {
	m.exec(s, shopSchema)
	if m.isPglogical {
		m.exec(s, "create extension if not exists pglogical", fmt.Sprintf("select pglogical.create_node('n%d', '%s')", s.Port(), m.dsnOf(s)),
			"select pglogical.replication_set_add_all_tables('default', '{public}')")
	} else {
		m.exec(s, "create publication mesh for tables in schema public")
	}
}

func (m *shop) eachPair(do func(to, from *pgtest.Server)) {
	for _, to := range m.servers {
		for _, from := range m.servers {
			if to != from {
				do(to, from)
			}
		}
	}
}

func (m *shop) link(to, from *pgtest.Server) string {
	return fmt.Sprintf("%.1s%d_%d", m.database, to.Port(), from.Port())
}

func (m *shop) subscribe(to, from *pgtest.Server, copyData bool) {
	if m.isPglogical {
		m.exec(to, fmt.Sprintf("select pglogical.create_subscription('%s', '%s', synchronize_data => %t, forward_origins => '{}')", m.link(to, from), m.dsnOf(from), copyData))
		m.await(to, "select status from pglogical.show_subscription_status('"+m.link(to, from)+"')", "replicating")
		return
	}
	m.exec(to, fmt.Sprintf("create subscription %s connection '%s' publication mesh with (origin = none, copy_data = %t)", m.link(to, from), m.dsnOf(from), copyData))
	m.await(to, "select count(*) from pg_subscription_rel where srsubstate <> 'r'", "0")
}

// alter enables or disables a subscription.
func (m *shop) alter(to, from *pgtest.Server, action string) {
	if m.isPglogical {
		m.exec(to, "select pglogical.alter_subscription_"+action+"('"+m.link(to, from)+"', true)")
	} else {
		m.exec(to, "alter subscription "+m.link(to, from)+" "+action)
	}
}

func (m *shop) dsnOf(s *pgtest.Server) string {
	return strings.Replace(s.DSN(), "/postgres?", "/"+m.database+"?", 1)
}

func (m *shop) dsn(keys ...string) string {
	return strings.Replace(drivertest.Listed(m.servers, append(keys, "engine=mesh")...), "/postgres?", "/"+m.database+"?", 1)
}

// connect returns a session that can write on a read-only server.
func (m *shop) connect(s *pgtest.Server) *pgconn.PgConn {
	conn, err := pgconn.Connect(m.t.Context(), m.dsnOf(s)+"&default_transaction_read_only=off")
	require.NoError(m.t, err)
	m.t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

// exec runs statements one by one, and returns the first value of the last result.
func (m *shop) exec(s *pgtest.Server, statements ...string) (value string) {
	m.t.Helper()
	conn := m.connect(s)
	defer conn.Close(m.t.Context())
	for _, statement := range statements {
		results, err := conn.Exec(m.t.Context(), statement).ReadAll()
		require.NoError(m.t, err, statement)
		if last := results[len(results)-1]; len(last.Rows) > 0 {
			value = string(last.Rows[0][0])
		}
	}
	return value
}

// execLocally runs a statement whose rows no other server applies.
func (m *shop) execLocally(s *pgtest.Server, statement string) {
	m.t.Helper()
	m.exec(s, "select pg_replication_origin_create('local') where pg_replication_origin_oid('local') is null",
		"select pg_replication_origin_session_setup('local')", statement, "select pg_replication_origin_session_reset()")
}

// until polls on the test's goroutine. It also signals pglogical's managers, which can miss their wake-up while
// they start a worker, and then sleep for minutes.
func (m *shop) until(what string, holds func() bool) {
	m.t.Helper()
	deadline := time.Now().Add(meshPatienceOfTests)
	for polls, ticks := 1, time.Tick(20*time.Millisecond); !holds(); polls++ {
		require.True(m.t, (<-ticks).Before(deadline), "gave up waiting for %s", what)
		if polls%50 == 0 {
			m.wakeManagers()
		}
	}
}

func (m *shop) wakeManagers() {
	for _, s := range m.servers {
		_, _ = drivertest.TryControl(s, "select pg_log_backend_memory_contexts(pid) from pg_stat_activity where application_name like 'pglogical manager%'") // it may be down
	}
}

func (m *shop) await(s *pgtest.Server, query, want string) {
	m.t.Helper()
	m.until(query+" to return "+want, func() bool { return m.exec(s, query) == want })
}

// restart returns when the subscriptions to and from the server are connected again.
func (m *shop) restart(s *pgtest.Server) {
	m.t.Helper()
	require.NoError(m.t, s.Stop())
	require.NoError(m.t, s.Restart())
	if !m.isPglogical {
		return // the commands must wait for the subscriptions
	}
	for _, o := range m.servers {
		m.await(o, "select count(*) from pg_replication_slots where not active", "0")
	}
}

// command runs a command with the shop's data source name.
func (m *shop) command(line string, keys ...string) (code int, output string) {
	code, stdout, stderr := command(m.t, append(strings.Fields(line), m.dsn(append(keys, "password=secret")...))...)
	assert.NotContains(m.t, stdout+stderr, "secret")
	return code, stdout + stderr
}

func (m *shop) succeeds(line string, keys ...string) (output string) {
	m.t.Helper()
	code, output := m.command(line, keys...)
	require.Equal(m.t, exitOK, code, "%s\n%s", line, output)
	return output
}

func (m *shop) fails(line, pattern string, keys ...string) (output string) {
	m.t.Helper()
	code, output := m.command(line, keys...)
	require.Equal(m.t, exitFailed, code, "%s\n%s", line, output)
	require.Regexp(m.t, pattern, output, line)
	return output
}

// timesOut runs a command with a short --timeout until its output matches a pattern. On a busy machine,
// an earlier wait may time out first.
func (m *shop) timesOut(line, pattern string) (output string) {
	m.t.Helper()
	m.until("the output "+pattern, func() bool {
		output = m.fails(line+" --timeout 2s", "gave up waiting")
		return regexp.MustCompile(pattern).MatchString(output)
	})
	return output
}

// states describes each server, as in "writer, reserve read-only, down".
func (m *shop) states() string {
	var states []string
	for _, s := range m.servers {
		if !s.Running() {
			states = append(states, "down")
			continue
		}
		conn := m.connect(s)
		report, err := meshrecord.Read(m.t.Context(), conn)
		require.NoError(m.t, err)
		require.NoError(m.t, conn.Close(m.t.Context()))
		state := "reserve"
		switch {
		case report.IsWriter():
			state = "writer"
		case report.Record.Overtaken:
			state = "overtaken"
		}
		if drivertest.Control(m.t, s, "show default_transaction_read_only") == "on" {
			state += " read-only"
		}
		states = append(states, state)
	}
	return strings.Join(states, ", ")
}

// runningCommand is a command in the background.
type runningCommand struct {
	interrupt context.CancelFunc
	code      chan int

	mu     sync.Mutex
	output bytes.Buffer
}

func (m *shop) start(line string) *runningCommand {
	ctx, cancel := context.WithCancel(m.t.Context())
	c := &runningCommand{interrupt: cancel, code: make(chan int, 1)}
	go func() { c.code <- run(ctx, append(strings.Fields(line), m.dsn()), c, c) }() // ends with the test's context
	return c
}

func (c *runningCommand) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.output.Write(p)
}

func (c *runningCommand) String() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.output.String()
}

func (m *shop) awaitOutput(c fmt.Stringer, text string) {
	m.t.Helper()
	m.until("the output "+text, func() bool { return strings.Contains(c.String(), text) })
}

// customers is a load on a shop. Each request inserts an order and raises the counter.
type customers struct {
	shop     *shop
	requests atomic.Int64
	stop     func()

	mu     sync.Mutex
	errors []error
	// longest is the duration of the slowest request.
	longest time.Duration
}

func (m *shop) startCustomers(keys ...string) *customers {
	c := &customers{shop: m, stop: func() {}}
	c.restart(keys...)
	return c
}

// restart deploys the shop's present list of servers.
func (c *customers) restart(keys ...string) {
	m := c.shop
	c.stop()
	ctx, cancel := context.WithCancel(m.t.Context())
	var all sync.WaitGroup
	var instances []*sql.DB
	for range 2 {
		db := drivertest.OpenDSN(m.t, m.dsn(append(keys, "user=app", "acquire_timeout=1m")...))
		instances = append(instances, db)
		all.Go(func() { c.order(ctx, db, orderInAStatement) })   // ends with ctx
		all.Go(func() { c.order(ctx, db, orderInATransaction) }) // ends with ctx
	}
	c.stop = func() {
		cancel()
		all.Wait()
		for _, db := range instances {
			assert.NoError(m.t, db.Close())
		}
	}
	m.t.Cleanup(c.stop)
	c.awaitRequests()
}

const orderSQL = "with raised as (update counter set n = n + 1) insert into orders (note) values ('x') returning id"

func orderInAStatement(db *sql.DB) (id int, err error) {
	err = db.QueryRow(orderSQL).Scan(&id)
	return id, err
}

// orderInATransaction begins with a read, which a read-only server doesn't refuse.
func orderInATransaction(db *sql.DB) (id int, err error) {
	tx, err := db.Begin()
	if err != nil {
		return 0, err
	}
	defer tx.Rollback()
	if err := tx.QueryRow("select count(*) from counter").Scan(&id); err != nil {
		return 0, err
	}
	if err := tx.QueryRow(orderSQL).Scan(&id); err != nil {
		return 0, err
	}
	return id, tx.Commit()
}

func (c *customers) order(ctx context.Context, db *sql.DB, request func(*sql.DB) (int, error)) {
	for last, ticks := 0, time.Tick(20*time.Millisecond); ctx.Err() == nil; <-ticks {
		began := time.Now()
		id, err := request(db)
		if err == nil {
			c.requests.Add(1)
			if id <= last {
				err = fmt.Errorf("the ID %d follows %d", id, last)
			}
			last = id
		}
		c.mu.Lock()
		c.longest = max(c.longest, time.Since(began))
		if err != nil && !slices.ContainsFunc(c.errors, func(e error) bool { return e.Error() == err.Error() }) {
			c.errors = append(c.errors, err)
		}
		c.mu.Unlock()
	}
}

// takeLongest returns the duration of the slowest request since its last call.
func (c *customers) takeLongest() (longest time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	longest, c.longest = c.longest, 0
	return longest
}

func (c *customers) awaitRequests() {
	c.shop.t.Helper()
	enough := c.requests.Load() + 20
	c.shop.until("requests", func() bool { return c.requests.Load() >= enough })
}

// finish requires a clean mesh check under load, that no request has failed, and that all servers have each request.
func (c *customers) finish() {
	m := c.shop
	m.t.Helper()
	c.awaitRequests()
	m.succeeds("mesh check")
	c.stop()
	require.Empty(m.t, c.errors)
	for _, s := range m.servers {
		m.await(s, "select concat(n, ' ', (select count(*) from orders)) from counter", fmt.Sprintf("%d %[1]d", c.requests.Load()))
	}
}
