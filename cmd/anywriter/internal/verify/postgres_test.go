package verify

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// generous is a timeout against a hang, for runs in which every node responds.
const generous = time.Minute

// runOn runs verify with rare probes, because a run leaves out a node whose probe is late.
func runOn(t *testing.T, dsn string, timeout time.Duration, at actions) Report {
	t.Helper()
	config, err := cluster.ParseConfig(dsn + "&probe_interval=1m")
	require.NoError(t, err)
	return runWith(t.Context(), t, Config{Cluster: config, Duration: 2 * time.Second, Timeout: timeout}, at)
}

func execAll(t *testing.T, s *pgtest.Server, statements string) {
	t.Helper()
	drivertest.Control(t, s, "do $all$ begin "+statements+"; end $all$")
}

func requireNoSchema(t *testing.T, servers ...*pgtest.Server) {
	t.Helper()
	for _, s := range servers {
		require.Empty(t, drivertest.Control(t, s, schemasQuery))
	}
}

// The role may only create a schema, and may only log in by TLS. Its search path has a schema of
// the application, in which it could create tables.
func TestOrdinaryRoleOverTLS(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server, dsn, cert := drivertest.StartTLS(t)
	execAll(t, server, `create role app login; grant create on database postgres to app;
		create schema shop authorization app; revoke all on schema public from public;
		revoke execute on function pg_terminate_backend(int, bigint), pg_cancel_backend(int) from public`)
	dsn = strings.Replace(dsn, "postgres@", "app@", 1) + "&sslmode=verify-full&search_path=shop&commit_fence=table&fence_table=shop.fence"
	const outside = "select count(*) from pg_class c join pg_namespace n on n.oid = relnamespace where relowner = 'app'::regrole and nspname !~ '^(anywriter_verify_|pg_toast)'"
	var tables, encrypted string
	r := runOn(t, dsn+"&sslrootcert="+cert, generous, actions{atCompare: func() {
		tables = drivertest.Control(t, server, outside)
		encrypted = drivertest.Control(t, server, "select bool_and(ssl) from pg_stat_ssl join pg_stat_activity using (pid) where usename = 'app' and state = 'idle'")
	}})
	require.Equal(t, Held, r.Result, "%v", r)
	require.Equal(t, "0", tables)
	require.Equal(t, "true", encrypted)
	require.Equal(t, r.Cuts.Commits, r.Fence.Resolved, "%v", r)
	require.Equal(t, "shop", drivertest.Control(t, server, schemasQuery))
	require.NotContains(t, server.Log(), "permission denied")

	other, _ := drivertest.Certificate(t)
	r = runOn(t, dsn+"&sslrootcert="+other, generous, nil)
	require.Equal(t, Unjudged, r.Result)
	require.Contains(t, r.String(), "certificate")

	drivertest.Control(t, server, "revoke create on database postgres from app")
	r = runOn(t, dsn+"&sslrootcert="+cert, generous, nil)
	require.Equal(t, Unjudged, r.Result)
	require.Len(t, r.Problems, 1)
	require.Regexp(t, "the role needs the privilege CREATE on the database.*permission denied", r.Problems[0])
}

func TestPrimaryWithStandby(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := pgtest.Start(t, pgtest.Options{})
	standby := primary.Standby(t)
	r := runOn(t, drivertest.Listed([]*pgtest.Server{standby, primary}, "read_from=any", "commit_fence=xid"), generous, nil)
	require.Equal(t, Held, r.Result, "%v", r)
	require.True(t, r.Nodes[0].Compared && r.Nodes[1].Compared)
	require.Equal(t, Skipped, promise(r, uniqueKey).Result)
	requireNoSchema(t, primary)
}

func TestBehindPgBouncer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	bouncer := server.Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "transaction"}})
	r := runOn(t, bouncer.DSN()+"&commit_fence=table", generous, nil)
	require.Equal(t, Held, r.Result, "%v", r)
	requireNoSchema(t, server)
}

func TestUnrelatedServers(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	servers := []*pgtest.Server{pgtest.Start(t, pgtest.Options{}), pgtest.Start(t, pgtest.Options{})}
	const timeout = 5 * time.Second // the default; the run waits this long for the table
	r := runOn(t, drivertest.Listed(servers, "engine=synchronous"), timeout, nil)
	require.Equal(t, Broken, r.Result, "%v", r)
	require.Contains(t, promise(r, visible).Violations[0], servers[1].Addr()+" doesn't have the table")

	r = runOn(t, drivertest.Listed(servers, "engine=independent"), timeout, nil)
	require.Equal(t, Unjudged, r.Result, "%v", r)
	require.Contains(t, r.Problems[0], "hasn't appeared")
	requireNoSchema(t, servers...)
}

// meshSetup makes a server copy CREATE statements and markers to its peer before it commits them, so
// that no read can see a lag. As in a real mesh, a conflict with the peer doesn't stop the commit.
const meshSetup = `create extension dblink;
create function public.on_peer(statement text) returns void language sql as $$
	select dblink_exec('%s&application_name=peer&options=-clock_timeout%%3D1000', statement, false) $$;
create function public.copy_row() returns trigger language plpgsql as $$ begin
	if current_setting('application_name') <> 'peer' then
		perform on_peer(format('insert into %%I.markers values (%%s)', tg_table_schema, new.id));
	end if;
	return null;
end $$;
create function public.copy_ddl() returns event_trigger language plpgsql as $$ declare t text; begin
	if current_setting('application_name') <> 'peer' then perform on_peer(current_query()); end if;
	for t in select object_identity from pg_event_trigger_ddl_commands() where object_identity like '%%.markers' loop
		execute 'create constraint trigger copy after insert on ' || t || ' initially deferred for each row execute function copy_row()';
	end loop;
end $$;
create event trigger copy on ddl_command_end when tag in ('CREATE SCHEMA', 'CREATE TABLE') execute function copy_ddl()`

func TestMeshWithoutLag(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	servers := []*pgtest.Server{pgtest.Start(t, pgtest.Options{}).NeedContrib(t, "dblink"), pgtest.Start(t, pgtest.Options{})}
	// A mesh gives all work to the first address in alphabetical order.
	slices.SortFunc(servers, func(a, b *pgtest.Server) int { return strings.Compare(a.Addr(), b.Addr()) })
	for i, s := range servers {
		execAll(t, s, fmt.Sprintf(meshSetup, servers[1-i].DSN()))
	}
	r := runOn(t, drivertest.Listed(servers, "engine=synchronous"), generous, nil)
	require.Equal(t, Broken, promise(r, uniqueKey).Result, "%v", r)
	require.Empty(t, promise(r, visible).Violations)
	requireNoSchema(t, servers...) // DROP isn't copied

	// The workloads' rows aren't copied either, which only the second node's tables show.
	const timeout = 5 * time.Second // the default; the run waits this long for the rows
	r = runOn(t, drivertest.Listed(servers, "engine=mesh"), timeout, nil)
	require.Equal(t, Skipped, promise(r, uniqueKey).Result, "%v", r)
	require.Equal(t, Broken, promise(r, notLost).Result, "%v", r)
	require.Contains(t, promise(r, notLost).Violations[0], servers[1].Addr())
	require.Equal(t, Held, promise(r, foreignKey).Result, "%v", r)
	require.Zero(t, r.Nodes[1].Operations, "%v", r)
	requireNoSchema(t, servers...)

	// With a balancer and max_writers, a child and the DELETE of its parent meet on different nodes.
	r = runOn(t, drivertest.Listed(servers, "engine=mesh", "balancer=round_robin", "max_writers=2"), timeout, nil)
	require.Equal(t, Broken, promise(r, foreignKey).Result, "%v", r)
	require.Contains(t, promise(r, foreignKey).Advice, "max_writers=1")
	requireNoSchema(t, servers...)
}

func TestCitusIsToldWhatWasNotChecked(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"allow_system_table_mods": "on"}})
	execAll(t, server, `create table pg_catalog.pg_dist_local_group as select 0 as groupid;
		create table pg_catalog.pg_dist_node (groupid int, nodename text, nodeport int);
		update pg_extension set extname = 'citus'`)
	r := runOn(t, server.DSN(), generous, nil)
	require.Equal(t, Held, r.Result, "%v", r)
	require.Contains(t, r.String(), "has distributed no table")
}

func TestCitusWithWorkers(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	servers := drivertest.StartCitus(t, 3)
	coordinator, standby := servers[0], servers[0].Standby(t)
	workersFirst := []*pgtest.Server{servers[2], servers[1], coordinator}
	for name, c := range map[string]struct {
		dsn      string
		want     Result
		compared []*pgtest.Server
	}{
		"listed":     {drivertest.Listed(workersFirst), Held, servers[:1]},
		"discovered": {coordinator.DSN() + "&discover=sql&commit_fence=auto", Held, servers[:1]},
		"standby":    {drivertest.Listed([]*pgtest.Server{servers[1], coordinator, standby}), Held, []*pgtest.Server{coordinator, standby}},
		// These keys send work to the workers, where the run can't follow it.
		"balancer":  {drivertest.Listed(workersFirst, "balancer=round_robin"), Unjudged, servers[:1]},
		"read_from": {drivertest.Listed(workersFirst, "read_from=any"), Unjudged, servers[:1]},
	} {
		t.Run(name, func(t *testing.T) {
			r := runOn(t, c.dsn, 10*time.Second, nil)
			require.Equal(t, c.want, r.Result, "%v", r)
			require.Equal(t, Held, promise(r, notLost).Result, "%v", r)
			for _, n := range r.Nodes {
				want := slices.ContainsFunc(c.compared, func(s *pgtest.Server) bool { return s.Addr() == n.Addr })
				require.Equal(t, want, n.Compared, "%v", r)
			}
			require.Regexp(t, "NOTE: .*only the coordinator.*"+servers[1].Addr(), r.String())
			require.Equal(t, c.want == Unjudged, strings.Contains(r.String(), "PROBLEM: your keys send work to the workers"), "%v", r)
			requireNoSchema(t, servers...)
		})
	}
}

// The worker gets the tables here, but not the workloads' rows.
func TestCitusWorkerWithTheTablesIsVerified(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	servers := drivertest.StartCitus(t, 2)
	for i, s := range servers {
		execAll(t, s.NeedContrib(t, "dblink"), fmt.Sprintf(meshSetup, servers[1-i].DSN()))
	}
	r := runOn(t, drivertest.Listed(servers), 5*time.Second, nil)
	require.Equal(t, Broken, promise(r, notLost).Result, "%v", r)
	require.Contains(t, promise(r, notLost).Violations[0], servers[1].Addr())
	require.NotContains(t, r.String(), "only the coordinator")
	requireNoSchema(t, servers...)
}

// The worker has the table, but the query for it fails with another error than that of a missing table.
func TestCitusWorkerThatFailsIsNotLeftOut(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	servers := drivertest.StartCitus(t, 2)
	execAll(t, servers[0].NeedContrib(t, "dblink"), fmt.Sprintf(meshSetup, servers[1].DSN()))
	execAll(t, servers[1], `create function public.rename_id() returns event_trigger language plpgsql as $$ declare t text; begin
			for t in select object_identity from pg_event_trigger_ddl_commands() where object_identity like '%.markers' loop
				execute 'alter table ' || t || ' rename id to other';
			end loop;
		end $$;
		create event trigger rename_id on ddl_command_end when tag in ('CREATE TABLE') execute function rename_id()`)
	r := runOn(t, drivertest.Listed(servers), 5*time.Second, nil)
	require.Equal(t, Unjudged, r.Result, "%v", r)
	require.Regexp(t, "on the worker "+servers[1].Addr()+".*42703", r.String())
}

// Each of the run's pools uses the address that has answered it first. Here that is another one for
// the first pool than for the later ones.
func TestTwoPgpoolsBeforeOneServer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	first, second := pgtest.StartPgpool(t, pgtest.PgpoolOptions{}, server), pgtest.StartPgpool(t, pgtest.PgpoolOptions{}, server)
	config := drivertest.Config(t, "postgres://postgres@"+first.Addr()+","+second.Addr()+"/postgres?sslmode=disable&probe_interval=1m")
	var slow atomic.Value
	slow.Store(second.Addr())
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr == slow.Load() {
			longtest.Elapse(t, 200*time.Millisecond)
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	for _, n := range config.Nodes {
		n.Conn.DialFunc = dial
	}
	r := runWith(t.Context(), t, Config{Cluster: config, Duration: 2 * time.Second, Timeout: generous}, actions{
		atReading: func() { slow.Store(first.Addr()) },
	})
	require.Equal(t, Held, r.Result, "%v", r)
	requireNoSchema(t, server)
}

// In the replication modes all reads go to the second server. TestStaleReadsBehindPgpool has reads on a standby.
func TestEachModeOfPgpool(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for mode, c := range map[string]struct {
		replicates bool
		isolation  string
	}{
		"raw":                   {false, "read committed"},
		"streaming_replication": {false, "read committed"},
		"native_replication":    {true, "read committed"},
		"snapshot_isolation":    {true, "repeatable read"},
	} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			options := pgtest.Options{Settings: map[string]string{"default_transaction_isolation": c.isolation}}
			servers := []*pgtest.Server{pgtest.Start(t, options)}
			settings := map[string]string{"backend_clustering_mode": mode}
			if c.replicates {
				servers = append(servers, pgtest.Start(t, options))
			} else {
				servers = append(servers, servers[0].Standby(t))
				settings["load_balance_mode"] = "off"
			}
			pgpool := pgtest.StartPgpool(t, pgtest.PgpoolOptions{SpareFirst: c.replicates, Settings: settings}, servers...)
			dsn := pgpool.DSN()
			if mode == "raw" { // version 4.3.5 never commits an autocommit write of the extended protocol
				dsn += "&default_query_exec_mode=simple_protocol"
			}
			r := runOn(t, dsn, generous, nil)
			require.Equal(t, Held, r.Result, "%v", r)
			requireNoSchema(t, servers[0])
		})
	}
}
