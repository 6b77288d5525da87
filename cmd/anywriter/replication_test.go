package main

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// expectOf runs commands side by side, and checks that each has an exit status and prints a pattern.
func expectOf(t *testing.T, commands []string, dsn string, exit int, pattern string) {
	t.Helper()
	var all sync.WaitGroup
	for _, line := range commands {
		all.Go(func() { // ends with the command's timeout
			code, stdout, stderr := command(t, append(strings.Fields(line), dsn)...)
			assert.Equal(t, exit, code, "%s %s\n%s%s", line, dsn, stdout, stderr)
			assert.Regexp(t, pattern, stdout+stderr, "%s %s", line, dsn)
		})
	}
	all.Wait()
}

var statusAndDoctor = []string{"status --timeout=1m", "doctor --timeout=1m"}

func TestTablesMadeAfterTheSubscriptions(t *testing.T) {
	servers := startPublishers(t, 2)
	subscribeAll(t, servers)
	for _, s := range servers {
		runScript(t, s, `create table accounts (id int primary key); create table "Ledger" (id int primary key)`)
	}
	admin, app := drivertest.Listed(servers, "engine=mesh"), drivertest.Listed(servers, "engine=mesh", "user=app")
	refresh := func(to, from *pgtest.Server) string {
		return fmt.Sprintf("ALTER SUBSCRIPTION s%d_%d REFRESH PUBLICATION WITH (copy_data = false)", to.Port(), from.Port())
	}
	problem := `(?s)public."Ledger", public.accounts.*` + regexp.QuoteMeta(refresh(servers[0], servers[1]))
	expectOf(t, statusAndDoctor, app, exitFailed, problem)
	_, stdout, _ := command(t, "status", "--json", "--timeout=1m", app)
	assert.NotContains(t, stdout, `"lag_seconds":0`)
	assert.Contains(t, stdout, `"problems":[{"node":"`+servers[0].Addr())
	expectOf(t, []string{"verify --timeout=10s"}, admin, 2, problem)
	expectOf(t, []string{"mesh install --grant app"}, admin, exitFailed, "(?s)created the table.*"+problem)

	runScript(t, servers[0], refresh(servers[0], servers[1]))
	runScript(t, servers[1], refresh(servers[1], servers[0]))
	expectOf(t, statusAndDoctor, app, exitOK, "")
	_, stdout, _ = command(t, "status", "--timeout=1m", app)
	assert.Regexp(t, `Up +Writer .* writer\n.*Up +Reserve .*  reserve`, stdout)

	runScript(t, servers[0], "alter publication p set (publish = 'insert')")
	expectOf(t, statusAndDoctor, app, exitOK, `(?i)warning.*publication p leaves out UPDATE, DELETE`)
	runScript(t, servers[0], "alter publication p set (publish = '')")
	expectOf(t, statusAndDoctor, app, exitFailed, `publication p leaves out INSERT, UPDATE, DELETE`)
	runScript(t, servers[0], `begin; drop publication p; create publication p for table accounts where (id < 0), "Ledger"; alter table "Ledger" replica identity nothing; commit`)
	expectOf(t, statusAndDoctor, app, exitOK, `(?s)no replica identity: public."Ledger".*only some rows of these tables: public.accounts`)

	// A table that a publication leaves out may be meant to stay on its server, but not all tables.
	runScript(t, servers[0], "begin; drop publication p; create publication p for table accounts; commit")
	expectOf(t, statusAndDoctor, app, exitOK, `(?i)warning.*publishes .*public."Ledger"`)
	runScript(t, servers[0], "alter publication p drop table accounts")
	expectOf(t, statusAndDoctor, app, exitFailed, `(?i)problem.*publishes .*public."Ledger", public.accounts`)

	runScript(t, servers[0], "alter publication p rename to q")
	expectOf(t, statusAndDoctor, app, exitFailed, "reads the publication p, which doesn't exist on "+servers[0].Addr())
}

func TestReserveThatHasDroppedItsOnlySubscription(t *testing.T) {
	servers := startPublishers(t, 2)
	subscribeAll(t, servers)
	drivertest.InstallMesh(t, servers, "app")
	runScript(t, servers[1], fmt.Sprintf("drop subscription s%d_%d", servers[1].Port(), servers[0].Port()))
	expectOf(t, statusAndDoctor, drivertest.Listed(servers, "engine=mesh", "user=app"), exitFailed, "It has no subscription to "+servers[0].Addr())
}

func TestMeshThatLacksASubscription(t *testing.T) {
	servers := startPublishers(t, 3)
	subscribeAll(t, servers[:2])
	dsn := drivertest.Listed(servers, "engine=mesh", "user=app")
	expectOf(t, statusAndDoctor, dsn, exitOK, "hasn't joined")
	subscribe(t, servers[0], servers[2])
	subscribe(t, servers[1], servers[2])
	subscribe(t, servers[2], servers[1])
	expectOf(t, statusAndDoctor, dsn, exitFailed, "(?s)"+servers[2].Addr()+".*It has no subscription to "+servers[0].Addr()+", so")
	subscribe(t, servers[2], servers[0])
	expectOf(t, statusAndDoctor, dsn, exitOK, "")
}

func TestTablesOutsideOfReplicationSets(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	servers := startPglogicalMesh(t)
	for _, s := range servers {
		runScript(t, s, "create role app login; create table accounts (id int primary key)")
	}
	expectOf(t, statusAndDoctor, drivertest.Listed(servers), exitFailed, `(?s)public.accounts.*replication_set_add_table`)
	expectOf(t, statusAndDoctor, drivertest.Listed(servers, "user=app"), exitOK, `couldn't be checked`)
	for _, s := range servers {
		runScript(t, s, "select pglogical.create_replication_set('unread'); select pglogical.replication_set_add_table('unread', 'accounts')")
	}
	expectOf(t, statusAndDoctor, drivertest.Listed(servers), exitFailed, `(?s)public.accounts.*subscribe to`)
	for _, s := range servers {
		runScript(t, s, "select pglogical.replication_set_add_table('default', 'accounts')")
	}
	expectOf(t, statusAndDoctor, drivertest.Listed(servers), exitOK, "")
	verifyAfterItsSQL(t, servers, drivertest.Listed(servers, "user=app"))
}

// startPglogicalMesh returns the servers in the default order of the writers.
func startPglogicalMesh(t *testing.T) []*pgtest.Server {
	servers := []*pgtest.Server{pgtest.StartPglogical(t, pgtest.Options{}), pgtest.StartPglogical(t, pgtest.Options{})}
	slices.SortFunc(servers, func(a, b *pgtest.Server) int { return strings.Compare(a.Addr(), b.Addr()) })
	for i, s := range servers {
		runScript(t, s, fmt.Sprintf("select pglogical.create_node('n%d', '%s')", i, s.DSN()))
	}
	for i, s := range servers {
		runScript(t, s, fmt.Sprintf("select pglogical.create_subscription('s%d', '%s', synchronize_data => false, forward_origins => '{}')", i, servers[1-i].DSN()))
		drivertest.Replicated(t, s, "select status from pglogical.show_subscription_status()", "replicating")
	}
	return servers
}

func TestVerifyOnSubscriptions(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	var servers []*pgtest.Server
	for range 2 {
		s := pgtest.StartFrom(t, "ANYWRITER_PG18_BIN", pgtest.Options{Settings: map[string]string{"wal_level": "logical"}})
		runScript(t, s, "create role app login; create table accounts (id int primary key); create publication mesh for tables in schema public")
		servers = append(servers, s)
	}
	for i, s := range servers {
		runScript(t, s, fmt.Sprintf(`create subscription "From %d" connection '%s' publication mesh with (origin = none, copy_data = false, slot_name = s%[1]d)`, 1-i, servers[1-i].DSN()))
	}
	drivertest.InstallMesh(t, servers, "app")
	verifyAfterItsSQL(t, servers, drivertest.Listed(servers, "engine=mesh", "user=app"))
	requireReplication(t, servers)
}

// verifyAfterItsSQL follows the steps that verify prints, and expects a verdict from each later run.
func verifyAfterItsSQL(t *testing.T, servers []*pgtest.Server, dsn string) {
	byAddr := map[string]*pgtest.Server{}
	for _, s := range servers {
		byAddr[s.Addr()] = s
	}
	code, stdout, _ := command(t, "verify", dsn)
	require.Equal(t, 2, code, stdout)
	assert.NotContains(t, stdout, "may be left")
	steps := regexp.MustCompile(`(?m)^-- On (\S+):\n((?:[a-z].*;\n)+)`).FindAllStringSubmatch(stdout, -1)
	require.NotEmpty(t, steps, stdout)
	for _, step := range steps {
		for statement := range strings.Lines(step[2]) {
			runScript(t, byAddr[step[1]], statement)
		}
	}
	verify := []string{"verify --duration=1s --timeout=1m"}
	for range 2 {
		expectOf(t, verify, dsn, exitOK, "(?s) compared\n.* compared\n.*The promises hold")
	}
	for _, s := range servers {
		assert.Equal(t, "anywriter_verify", drivertest.Control(t, s, "select nspname from pg_namespace where nspname like 'anywriter_verify%'"))
		drivertest.Replicated(t, s, "select count(*) from anywriter_verify.markers", "0")
	}

	for _, s := range servers {
		runScript(t, s, "create role other login")
	}
	_, stdout, _ = command(t, "verify", strings.Replace(dsn, "user=app", "user=other", 1))
	assert.Contains(t, stdout, "grant usage on schema anywriter_verify to other;")
	assert.NotContains(t, stdout, "drop schema")

	// The rows of another run, which may still be going on, would make this one's verdict wrong.
	runScript(t, servers[1], "insert into anywriter_verify.markers values (7)")
	expectOf(t, verify, dsn, 2, "another run.*delete from anywriter_verify.markers")
	assert.Equal(t, "7", drivertest.Control(t, servers[1], "select id from anywriter_verify.markers"))
}

func TestFrozenSynchronousStandby(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"wal_sender_timeout": "0"}})
	runScript(t, primary, "create role app login; create table t (n int); grant insert on t to app")
	drivertest.InstallFence(t, primary.DSN(), "anywriter.fence")
	standby := primary.Standby(t)
	require.NoError(t, primary.Set("synchronous_standby_names", "*"))
	drivertest.Replicated(t, primary, "select sync_state from pg_stat_replication", "sync")
	listed, app := drivertest.Listed([]*pgtest.Server{primary, standby}), primary.DSN()+"&user=app"
	expectOf(t, statusAndDoctor, listed, exitOK, "")
	expectOf(t, statusAndDoctor, app, exitOK, "(?s)couldn't be checked.*pg_read_all_stats")

	expectOf(t, []string{"fence status"}, app, exitFailed, "GRANT this role USAGE")
	runScript(t, primary, "grant usage on schema anywriter to app; grant select, insert on anywriter.fence to app; grant create on database postgres to app")
	expectOf(t, []string{"fence status", "verify --duration=1s --timeout=1m"}, app, exitOK, "couldn't be checked")

	// No commit waits yet, but the next one would.
	require.NoError(t, standby.Freeze())
	const waits = "Commits (probably )?wait for a synchronous standby"
	expectOf(t, append([]string{"fence status", "fence install --timeout=30s", "fence purge --timeout=30s"}, statusAndDoctor...), primary.DSN(), exitFailed, waits)
	expectOf(t, []string{"verify --timeout=10s"}, primary.DSN(), 2, waits)
	expectOf(t, []string{"status", "doctor"}, listed+"&user=app", exitFailed, waits+".*"+standby.Addr())
	expectOf(t, []string{"fence purge --timeout=30s"}, listed+"&user=app", exitFailed, "(?s)Warning: .*Commits probably wait.*permission denied")
	expectOf(t, statusAndDoctor, primary.DSN()+"&synchronous_commit=local", exitOK, "")

	// An ordinary role sees the waits of its own sessions.
	conn, err := pgconn.Connect(t.Context(), app)
	require.NoError(t, err)
	defer conn.Close(context.Background())
	insert := conn.Exec(t.Context(), "insert into t values (1)")
	drivertest.Replicated(t, primary, "select count(*) from pg_stat_activity where wait_event = 'SyncRep' and usename = 'app'", "1")
	expectOf(t, statusAndDoctor, app, exitFailed, waits)

	require.NoError(t, standby.Thaw())
	require.NoError(t, insert.Close())
	expectOf(t, statusAndDoctor, primary.DSN(), exitOK, "")
	require.NoError(t, primary.Set("synchronous_standby_names", "any 2 (*)"))
	expectOf(t, statusAndDoctor, app, exitFailed, waits+".*needs 2, and has 1")
}

func TestOneWriterWhoseSubscriptionHasStopped(t *testing.T) {
	servers := startPublishers(t, 2)
	subscribeAll(t, servers)
	drivertest.InstallMesh(t, servers)
	writer := servers[0]
	runScript(t, writer, fmt.Sprintf("alter subscription s%d_%d disable", writer.Port(), servers[1].Port()))
	drivertest.Replicated(t, servers[1], "select count(*) from pg_replication_slots where active", "0")
	runScript(t, servers[1], "create table t ()")
	dsn := drivertest.Listed(servers, "engine=mesh", "max_lag=1s")
	_, stdout, _ := command(t, "doctor", "--timeout=1m", dsn)
	assert.NotContains(t, stdout, "max_lag keeps work from")
	assert.Contains(t, stdout, "The writes still go to "+writer.Addr())
	assert.Regexp(t, "replication has stopped.*\n.*schema that differs", stdout)
	expectOf(t, []string{"status --timeout=1m"}, dsn, exitFailed, "Problem: "+writer.Addr()+": Its replication has stopped")
}
