package main

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

func TestHandoverInARollingRestart(t *testing.T) {
	m := startShop(t, 3)
	n1, n2, n3 := m.servers[0], m.servers[1], m.servers[2]
	load := m.startCustomers()
	m.restart(n3)
	m.restart(n2)
	assert.Contains(t, m.succeeds("mesh handover"), n2.Addr()+" is the writer")
	assert.Equal(t, "reserve read-only, writer, reserve", m.states())
	m.restart(n1)
	load.awaitRequests()
	m.succeeds("mesh handover --keep-writable --to " + n1.Addr())
	assert.Equal(t, "writer, reserve, reserve", m.states())
	load.awaitRequests()

	// A program on pgx would write to the second server, if that were writable.
	m.succeeds("mesh handover --to " + n3.Addr())
	assert.Equal(t, "reserve read-only, reserve read-only, writer", m.states())
	load.finish()
}

func TestHandoverAdvancesSequences(t *testing.T) {
	m := startShop(t, 2)
	n1, n2 := m.servers[0], m.servers[1]
	for i, s := range m.servers {
		m.exec(s, `create sequence unused; create sequence restarted; create sequence falling increment -1; create sequence ahead;
			create sequence blocks increment 50;
			alter sequence orders_id_seq increment 50`,
			fmt.Sprintf("create sequence offsets increment 10; alter sequence offsets restart %d", i+1),
			fmt.Sprintf("create sequence ranges minvalue %d maxvalue %d", 1000-i*1000+1, 2000-i*1000))
	}
	m.exec(n2, "select setval('ahead', 900)")
	m.exec(n1, "select setval('blocks', 1234)") // as for Hibernate: no column's default names it
	// The imported orders leave the writer's sequence with another remainder than the reserve's, but that is no offset.
	m.exec(n1, `insert into orders (id) select generate_series(1, 1234); select setval('orders_id_seq', 1234); alter sequence restarted restart 500;
		insert into "Order's ""Lines""" (code) values ('a'), ('b');
		select nextval('falling'), nextval('ahead'), nextval('offsets'), nextval('ranges') from generate_series(1, 7)`)

	assert.Regexp(t, `(?s)would.*orders_id_seq`, m.succeeds("mesh handover --dry-run"))
	assert.Equal(t, "writer, reserve", m.states())
	assert.Equal(t, "1", m.exec(n2, "select last_value from orders_id_seq"))

	m.succeeds("mesh handover") // no program runs
	assert.Equal(t, "reserve read-only, writer", m.states())
	assert.Equal(t, "1 500 -8 901 72 1 1301 1301", m.exec(n2, `select concat_ws(' ', nextval('unused'), nextval('restarted'), nextval('falling'),
		nextval('ahead'), nextval('offsets'), nextval('ranges'), nextval('orders_id_seq'), nextval('blocks'))`))
	assert.Equal(t, "3", m.exec(n2, `insert into "Order's ""Lines""" (code) values ('c') returning "the id"`))
	assert.Contains(t, m.succeeds("mesh handover --to "+n2.Addr()), "is the writer already")
	m.succeeds("mesh check")
}

func TestHandoverRefuses(t *testing.T) {
	m := startShop(t, 3)
	n1, n2, n3 := m.servers[0], m.servers[1], m.servers[2]
	toSecond := "mesh handover --to " + n2.Addr()
	refuses := func(line, cause string, keys ...string) {
		t.Helper()
		before := m.states()
		m.fails(line, "(?s)nothing was changed: .*"+cause, keys...)
		require.Equal(t, before, m.states())
	}
	for _, c := range []struct{ change, undo, cause string }{
		{"create table extra (id int primary key)", "drop table extra", "lacks the table public.extra"},
		{`alter table "Order's ""Lines""" add extra int`, `alter table "Order's ""Lines""" drop extra`, "lacks the column extra"},
		{"create unique index extra on orders (note)", "drop index extra", `lacks the unique index btree \(note\) of public.orders`},
		{"create sequence extra", "drop sequence extra", "lacks the sequence public.extra"},
		{"alter database postgres set default_transaction_read_only = off", "alter database postgres reset all", "ALTER DATABASE postgres RESET"},
	} {
		m.exec(n1, c.change)
		refuses(toSecond, c.cause)
		m.exec(n1, c.undo)
	}

	m.exec(n1, "alter role app set default_transaction_read_only = off")
	load := m.startCustomers()
	refuses(toSecond, "ALTER ROLE app RESET")
	load.stop()
	m.exec(n1, "alter role app reset all")

	refuses("mesh handover --to nowhere", "doesn't list nowhere")
	refuses(toSecond+" --keep-writable", "would return", "writer_order=listed")
	refuses("mesh handover --lost "+n1.Addr(), "still answers")
	pair := *m
	pair.servers = m.servers[:2]
	pair.fails("mesh handover", "list all servers")

	m.alter(n2, n3, "disable")
	refuses(toSecond, m.link(n2, n3)+".* is disabled")
	m.alter(n2, n3, "enable")
	m.await(n3, "select count(*) from pg_replication_slots where not active", "0")
	if m.isPglogical {
		m.exec(n2, "select pglogical.drop_subscription('"+m.link(n2, n3)+"')")
	} else {
		m.exec(n2, "drop subscription "+m.link(n2, n3))
	}
	refuses(toSecond, n2.Addr()+" has no subscription to "+n3.Addr())

	require.NoError(t, n3.Stop())
	refuses(toSecond, n3.Addr())
}

func TestMeshCommandsNameTheirGrants(t *testing.T) {
	m := startShop(t, 2)
	for _, s := range m.servers {
		m.exec(s, `create role "the admin" login`)
	}
	const admin = "user=the%20admin"
	for _, line := range []string{"mesh check", "mesh handover"} {
		code, output := m.command(line, admin)
		require.Equal(t, exitFailed, code, output)
		for rounds := 0; code != exitOK; rounds++ { // an extension's catalog comes first
			require.Less(t, rounds, 2, output)
			require.Contains(t, output, `TO "the admin";`)
			m.runPrinted(output)
			code, output = m.command(line, admin)
		}
	}
	assert.Equal(t, "reserve read-only, writer", m.states())
}

// runPrinted runs the statements that a command has printed below lines such as "-- On n1:5432:", each group in
// a session with the server's defaults.
func (m *shop) runPrinted(output string) {
	var session *pgconn.PgConn
	for line := range strings.Lines(output) {
		line = strings.TrimSpace(line)
		if i := slices.IndexFunc(m.servers, func(s *pgtest.Server) bool { return line == "-- On "+s.Addr()+":" }); i >= 0 {
			var err error
			session, err = pgconn.Connect(m.t.Context(), m.dsnOf(m.servers[i]))
			require.NoError(m.t, err)
			defer session.Close(m.t.Context())
		}
		if session != nil && strings.HasSuffix(line, ";") {
			require.NoError(m.t, session.Exec(m.t.Context(), line).Close(), line)
		}
	}
}

func TestHandoverThatDoesNotFinish(t *testing.T) {
	m := startShop(t, 3)
	n1, n3 := m.servers[0], m.servers[2]
	load := m.startCustomers()
	open := m.connect(n1)
	require.NoError(t, open.Exec(t.Context(), `begin; insert into "Order's ""Lines""" (code) values ('slow')`).Close())
	process := fmt.Sprintf("process %d", open.PID())

	interrupted := m.start("mesh handover --timeout 1m")
	m.awaitOutput(interrupted, process)
	assert.Equal(t, "reserve read-only, reserve read-only, reserve read-only", m.states())
	m.fails("mesh handover", "another mesh handover is running")
	interrupted.interrupt()
	assert.Equal(t, exitFailed, <-interrupted.code)
	assert.Equal(t, "writer, reserve, reserve", m.states(), interrupted)
	load.awaitRequests()

	m.exec(n1, "begin; insert into events default values; prepare transaction 'undecided'")
	m.timesOut("mesh handover", "undone: gave up waiting for the prepared transaction")
	m.exec(n1, "commit prepared 'undecided'")
	assert.Equal(t, "writer, reserve, reserve", m.states())
	load.awaitRequests()

	// A killed run undoes nothing. The next one knows its successor, and which servers were writable.
	m.kill("mesh handover --timeout 1m --to "+n3.Addr(), process)
	assert.Equal(t, "reserve read-only, reserve read-only, reserve read-only", m.states())
	require.NoError(t, open.Exec(t.Context(), `insert into "Order's ""Lines""" (code) values ('late'); commit`).Close())
	m.succeeds("mesh handover --keep-writable")
	assert.Equal(t, "reserve, reserve, writer", m.states())
	assert.Equal(t, "3", m.exec(n3, `insert into "Order's ""Lines""" (code) values ('next') returning "the id"`))

	// A second run doesn't move the writes again if the killed one has recorded its successor.
	m.kill("mesh handover", "recorded")
	m.succeeds("mesh handover")
	assert.Equal(t, "writer, reserve, reserve read-only", m.states())
	load.finish()
}

// watchedOutput calls then on its command's goroutine, at the first line that has a text.
type watchedOutput struct {
	strings.Builder
	text string
	then func()
}

func (o *watchedOutput) Write(p []byte) (int, error) {
	isFirst := !strings.Contains(o.String(), o.text)
	o.Builder.Write(p)
	if isFirst && strings.Contains(string(p), o.text) {
		o.then()
	}
	return len(p), nil
}

// failsAfter holds a command up at a line that has a text, until meanwhile returns. The command must then fail.
func (m *shop) failsAfter(line, text string, meanwhile func()) string {
	m.t.Helper()
	output := &watchedOutput{text: text, then: meanwhile}
	require.Equal(m.t, exitFailed, run(m.t.Context(), append(strings.Fields(line), m.dsn()), output, output), output)
	require.Contains(m.t, output.String(), text)
	return output.String()
}

// kill has the effect of kill -9 on a command that has just printed a text: it takes no further step, and its sessions end.
func (m *shop) kill(line, text string) {
	m.t.Helper()
	output := &watchedOutput{text: text, then: runtime.Goexit}
	var process sync.WaitGroup
	process.Go(func() { run(m.t.Context(), append(strings.Fields(line), m.dsn()), output, output) }) // ends at the text, or with the command
	process.Wait()
	require.Contains(m.t, output.String(), text)
	for _, s := range m.servers {
		if s.Running() {
			m.await(s, "select count(*) from pg_locks where locktype = 'advisory'", "0")
		}
	}
}

func TestHandoverBesideOtherKeys(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	for _, key := range []string{"writer_order=listed", "failover_delay=0", "probe_interval=3s"} {
		t.Run(key, func(t *testing.T) {
			m := startShop(t, 3)
			load := m.startCustomers(key)
			m.succeeds("mesh handover --to "+m.servers[2].Addr(), key)
			longtest.Elapse(t, 5*time.Second) // more than the writes need to return
			assert.Equal(t, "reserve read-only, reserve read-only, writer", m.states())
			m.succeeds("mesh handover --keep-writable", key)
			assert.Equal(t, "writer, reserve read-only, reserve", m.states())
			load.finish()
		})
	}
}

// Each server's slots have the name of their reader alone, so a subscription's slot doesn't name its provider.
func TestHandoverWithEqualSlotNames(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	m := startShop(t, 3)
	if m.isPglogical {
		return // it names the slots itself
	}
	m.succeeds("mesh check")
	m.eachPair(func(to, from *pgtest.Server) {
		m.exec(to, "drop subscription "+m.link(to, from), fmt.Sprintf("create subscription %s connection '%s' publication mesh with (origin = none, copy_data = false, slot_name = to%d)",
			m.link(to, from), strings.Replace(m.dsnOf(from), "127.0.0.1", "localhost", 1), to.Port()))
	})
	load := m.startCustomers()
	m.succeeds("mesh handover")
	load.finish()
	require.NoError(t, m.servers[1].Kill())
	m.until("the subscriptions to notice", func() bool {
		code, _ := m.command("mesh handover --dry-run --lost " + m.servers[1].Addr())
		return code == exitOK
	})
	m.succeeds("mesh handover --lost " + m.servers[1].Addr())
	m.servers = slices.Delete(m.servers, 1, 2)
	load.restart()
	load.finish()
}

// ALTER SYSTEM concerns all databases of a server, so their writes move together.
func TestHandoverOfTwoDatabases(t *testing.T) {
	m := startShop(t, 2)
	for _, s := range m.servers {
		m.exec(s, "create database other")
	}
	other := &shop{t: t, servers: m.servers, isPglogical: m.isPglogical, database: "other"}
	other.setUp()
	load := other.startCustomers()
	// A second command has read the records before the handover, and gets its lock after it.
	m.failsAfter("mesh handover --to "+m.servers[0].Addr(), "is a mesh too", func() { m.succeeds("mesh handover") })
	assert.Equal(t, "reserve read-only, writer", other.states())
	load.finish()
}

func TestHandoverFromALostWriter(t *testing.T) {
	m := startShop(t, 3)
	n1, n2, n3 := m.servers[0], m.servers[1], m.servers[2]
	for _, s := range m.servers {
		m.exec(s, "create sequence tickets")
	}
	m.exec(n3, "select 1 from pg_create_physical_replication_slot('backup')")
	load := m.startCustomers()
	m.alter(n2, n1, "disable")
	m.await(n1, "select count(*) from pg_replication_slots where not active", "1")
	load.awaitRequests()
	load.stop()
	orders := fmt.Sprint(load.requests.Load())
	m.await(n3, "select count(*) from orders", orders)
	require.NoError(t, n1.Kill())
	m.alter(n2, n1, "enable")
	waiting := drivertest.OpenDSN(t, m.dsn("user=app", "acquire_timeout=1m"))
	ordered := make(chan error, 1)
	go func() { _, err := orderInAStatement(waiting); ordered <- err }() // ends with acquire_timeout

	lost := "mesh handover --lost " + n1.Addr()
	m.fails("mesh handover", "nothing was changed.*--lost")
	m.fails(lost+" --to "+n2.Addr(), n3.Addr()+" has applied more")
	assert.Regexp(t, "would.*"+n3.Addr(), m.succeeds(lost+" --dry-run"))
	assert.Equal(t, "down, reserve, reserve", m.states())

	m.kill(lost, "dropped the subscription")
	output := m.succeeds(lost)
	assert.Contains(t, output, "public.tickets")
	assert.Regexp(t, n1.Addr()+" must be rebuilt", output)
	assert.Equal(t, "down, overtaken read-only, writer", m.states())
	require.NoError(t, <-ordered)
	assert.Equal(t, fmt.Sprint(load.requests.Load()+1), m.exec(n3, "select n from counter"))
	assert.Equal(t, "1", m.exec(n2, "select count(*) from pg_replication_slots"))
	assert.Equal(t, "2", m.exec(n3, "select count(*) from pg_replication_slots"))

	m.servers = m.servers[1:]
	m.fails("mesh handover", "overtaken")
	m.fails("mesh accept", "(?s)public.orders.*differs")
	assert.Equal(t, "overtaken read-only, writer", m.states())
	rows := m.exec(n3, "select replace(json_agg(o)::text, '''', '') from orders o")
	m.execLocally(n2, "insert into orders select * from json_populate_recordset(null::orders, '"+rows+"') on conflict do nothing")
	assert.Contains(t, m.succeeds("mesh accept"), n2.Addr()+": accepted")
	m.succeeds("mesh handover")
	m.succeeds("mesh check")
}

func TestHandoverFromALostWriterIsUndoneIfAnotherReserveGetsAhead(t *testing.T) {
	m := startShop(t, 3)
	n1, n2, n3 := m.servers[0], m.servers[1], m.servers[2]
	m.alter(n3, n1, "disable")
	m.await(n1, "select count(*) from pg_replication_slots where not active", "1")
	m.exec(n1, "insert into orders default values")
	m.await(n2, "select count(*) from orders", "1")
	require.NoError(t, n1.Kill())
	origin := "select 'pg_' || oid from pg_subscription where subname = "
	if m.isPglogical {
		origin = "select sub_slot_name from pglogical.subscription where sub_name = "
	}
	output := m.failsAfter("mesh handover --lost "+n1.Addr()+" --to "+n2.Addr(), "is read-only", func() {
		m.exec(n3, "select pg_replication_origin_advance(("+origin+"'"+m.link(n3, n1)+"'), 'FF/0')") // as if it had applied a backlog
	})
	assert.Contains(t, output, "undone: "+n3.Addr()+" has applied more")
	assert.Equal(t, "down, reserve, reserve", m.states())
}

// The writer is silent, as after a loss of power. A new server then takes its place, as the guide says.
func TestHandoverFromASilentWriterUnderLoad(t *testing.T) {
	m := startShop(t, 2)
	n1, n2 := m.servers[0], m.servers[1]
	// The slot of another tool must stay.
	plugin := m.exec(n2, "select plugin from pg_replication_slots")
	if !m.isPglogical {
		m.exec(n2, "select 1 from pg_create_logical_replication_slot('capture', '"+plugin+"')")
	}
	load := m.startCustomers()
	require.NoError(t, n1.Freeze())
	replacing := m.start("mesh handover --lost " + n1.Addr())
	m.awaitOutput(replacing, "recorded")
	require.NoError(t, n1.Kill()) // or pglogical's drop would wait for half a minute
	require.Equal(t, exitOK, <-replacing.code, replacing)
	load.awaitRequests()
	load.stop()
	for _, err := range load.errors {
		assert.NotContains(t, err.Error(), "duplicate key")
	}
	if !m.isPglogical {
		assert.Contains(t, replacing.String(), "pg_drop_replication_slot")
		m.exec(n2, "select pg_drop_replication_slot('capture')", "select pg_drop_replication_slot('"+m.link(n1, n2)+"')")
	}
	assert.Equal(t, "0", m.exec(n2, "select count(*) from pg_replication_slots"))

	added := m.startServer()
	m.publish(added)
	m.exec(n2, "delete from orders; update counter set n = 0")
	m.servers = m.servers[1:]
	load = m.startCustomers()
	m.servers = append(m.servers, added)
	m.succeeds("mesh install --grant app")
	m.subscribe(added, n2, true)
	m.subscribe(n2, added, false)
	m.succeeds("mesh check")
	load.restart()
	m.succeeds("mesh handover")
	load.finish()
}

// A reserve that is gone for good leaves the mesh, and the writes stay where they are.
func TestHandoverRemovesALostReserve(t *testing.T) {
	m := startShop(t, 3)
	load := m.startCustomers()
	require.NoError(t, m.servers[1].Kill())
	// A list without the writer must not make the last reserve a second one.
	reserves := *m
	reserves.servers = m.servers[1:]
	reserves.fails("mesh handover --lost "+m.servers[1].Addr(), "nothing was changed.*list all servers")
	m.succeeds("mesh handover --lost " + m.servers[1].Addr())
	assert.Equal(t, "writer, down, reserve", m.states())
	m.servers = slices.Delete(m.servers, 1, 2)
	load.restart()
	m.succeeds("mesh handover")
	load.finish()
}

// The writer has been replaced already, but its sequences and its subscriptions are left.
func TestHandoverAfterAFailover(t *testing.T) {
	m := startShop(t, 3)
	n1 := m.servers[0]
	load := m.startCustomers("failover_delay=0")
	load.stop()
	for _, s := range m.servers {
		m.await(s, "select count(*) from orders", fmt.Sprint(load.requests.Load()))
	}
	m.succeeds("mesh check")
	require.NoError(t, n1.Kill())
	_, err := drivertest.OpenDSN(t, m.dsn("user=app", "failover_delay=0", "acquire_timeout=1m")).Exec("update counter set n = n")
	require.NoError(t, err)
	for _, line := range statusAndDoctor {
		_, output := m.command(line)
		assert.Regexp(t, "don't start it.*mesh handover --lost", output)
		assert.NotContains(t, output, "Start the server")
	}
	m.succeeds("mesh handover --lost " + n1.Addr())
	assert.NotContains(t, m.states(), "overtaken")
	m.servers = m.servers[1:]
	load.restart()
	load.finish()
}

// TestHandoverPauses produces the figures of docs/benchmarks.md.
func TestHandoverPauses(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	m := startShop(t, 3)
	load := m.startCustomers()
	var pauses []time.Duration
	for round := range 9 {
		load.takeLongest()
		m.succeeds("mesh handover --to " + m.servers[(round+1)%3].Addr())
		load.awaitRequests()
		pauses = append(pauses, load.takeLongest().Round(10*time.Millisecond))
	}
	slices.Sort(pauses)
	t.Logf("the slowest request of each handover: %v", pauses)
	load.finish()
}

// A drop has erased the positions, so nothing shows which reserve has the most commits.
func TestHandoverFromAWriterWhoseSubscriptionsAreGone(t *testing.T) {
	m := startShop(t, 3)
	lost, behind, ahead := m.servers[0], m.servers[1], m.servers[2]
	for _, s := range []*pgtest.Server{behind, ahead} {
		m.exec(lost, "insert into orders default values")
		m.await(s, "select count(*) from orders", m.exec(lost, "select count(*) from orders"))
		if m.isPglogical {
			m.exec(s, "select pglogical.drop_subscription('"+m.link(s, lost)+"')")
		} else {
			m.exec(s, "drop subscription "+m.link(s, lost))
		}
	}
	require.NoError(t, lost.Stop())
	m.fails("mesh handover --lost "+lost.Addr(), "nothing was changed.*compare their rows.*--to")
	output := m.succeeds("mesh handover --lost " + lost.Addr() + " --to " + ahead.Addr())
	assert.Contains(t, output, behind.Addr()+" is overtaken")
	assert.Equal(t, "3", m.exec(ahead, "insert into orders default values returning id"))
}
