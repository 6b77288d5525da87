package doctor

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

func TestStandbyThatStopsOrLags(t *testing.T) {
	t.Parallel()
	longtest.SkipBelow(t, longtest.Full)
	primary := pgtest.Start(t, pgtest.Options{})
	standby := primary.Standby(t)
	both := func(keys string) string { return diagnoseServers(t, primary.DSN()+patient+keys, standby.DSN()) }
	flushed := drivertest.Control(t, primary, "select pg_current_wal_flush_lsn()::text")
	drivertest.Replicated(t, standby, "select pg_last_wal_replay_lsn() >= '"+flushed+"'", "true")
	require.Contains(t, both(""), "Problems: 0. Warnings: 0.")

	require.NoError(t, standby.Set("recovery_min_apply_delay", "1h"))
	execOn(t, primary, "create table t ()")
	require.Regexp(t, "(?s)warning +Its replication lags by .*Problems: 0", both(""))
	require.Regexp(t, "PROBLEM +Its replication lags by .*max_lag keeps", both("&max_lag=1s"))

	execOn(t, standby, "select pg_wal_replay_pause()")
	require.Regexp(t, "PROBLEM +Its replication has stopped", both(""))
}

func TestSubscriptionThatHasStopped(t *testing.T) {
	t.Parallel()
	longtest.SkipBelow(t, longtest.Full)
	logical := pgtest.Options{Settings: map[string]string{"wal_level": "logical"}}
	provider, subscriber := pgtest.Start(t, logical), pgtest.Start(t, logical)
	execOn(t, provider, "create publication p")
	execOn(t, subscriber, "create role app login")
	execOn(t, subscriber, "create subscription s connection '"+provider.DSN()+"' publication p with (enabled = false)")
	require.Regexp(t, "PROBLEM +Its replication has stopped", diagnoseServers(t, provider.DSN()+patient+"&engine=mesh", subscriber.DSN()))
	require.Contains(t, diagnoseServers(t, subscriber.DSN()+patient+"&user=app"), "Replication has stopped for 1 of its subscriptions")
}

func TestPausedStandbyIsNamed(t *testing.T) {
	t.Parallel()
	longtest.SkipBelow(t, longtest.Full)
	primary := pgtest.Start(t, pgtest.Options{})
	current, paused := primary.Standby(t), primary.Standby(t)
	var dials atomic.Int32
	balanced := func() (text string) {
		dials.Store(0)
		config, err := cluster.ParseConfig(primary.DSN()+patient, "postgres://postgres@readers.example:1/postgres?sslmode=disable")
		require.NoError(t, err)
		config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			if address != primary.Addr() { // the prober dials first, and gets the current standby
				address = []string{paused.Addr(), current.Addr()}[dials.Add(1)%2]
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		}
		synctest.Test(t, func(t *testing.T) { text = Examine(t.Context(), config, time.Minute).String() })
		return text
	}
	require.Contains(t, balanced(), "Problems: 0.")
	execOn(t, paused, "select pg_wal_replay_pause()")
	execOn(t, primary, "create table t ()")
	assert.Regexp(t, "PROBLEM +The address leads to 2 servers, and on one of them .*replay is paused", balanced())

	require.NoError(t, primary.Kill())
	drivertest.Replicated(t, current, "select count(*)::text from pg_stat_wal_receiver", "0")
	text := diagnoseServers(t, primary.DSN()+patient+"&max_lag=1s", current.DSN(), paused.DSN())
	assert.Regexp(t, "(?s)node "+current.Addr()+".*stopped: it isn't streaming from a primary\\..*node "+paused.Addr()+".*stopped: its replay is paused\\.", text)
}

func TestFailingTableCopyIsNamed(t *testing.T) {
	t.Parallel()
	longtest.SkipBelow(t, longtest.Full)
	logical := pgtest.Options{Settings: map[string]string{"wal_level": "logical", "wal_retrieve_retry_interval": "200ms"}}
	provider, subscriber := pgtest.Start(t, logical), pgtest.Start(t, logical)
	execOn(t, provider, "create role app login; create table t as select 1 as id; create publication p for table t")
	execOn(t, subscriber, "create role app login; create table t (id int constraint refuses check (id <> 1))")
	execOn(t, subscriber, "create subscription s connection '"+provider.DSN()+"' publication p")
	drivertest.Replicated(t, subscriber, "select (sync_error_count > 0)::text from pg_stat_subscription_stats", "true")
	const failing = "PROBLEM +The initial copy of these tables keeps failing: public.t\\."
	assert.Regexp(t, failing, diagnoseServers(t, provider.DSN()+patient+"&max_lag=1s", subscriber.DSN()))
	assert.Regexp(t, failing, diagnoseServers(t, subscriber.DSN()+patient+"&user=app"))
	// PostgreSQL 19's release notes give the column this name.
	execOn(t, subscriber, "set allow_system_table_mods = on; alter view pg_stat_subscription_stats rename sync_error_count to sync_table_error_count")
	assert.Regexp(t, failing, diagnoseServers(t, subscriber.DSN()+patient+"&user=app"))

	execOn(t, subscriber, "alter table t drop constraint refuses")
	drivertest.Replicated(t, subscriber, "select (srsubstate in ('s', 'r'))::text from pg_subscription_rel", "true")
	text := diagnoseServers(t, provider.DSN()+patient, subscriber.DSN())
	assert.Contains(t, text, "Problems: 0.")
	assert.Contains(t, text, "it is a subscriber")
}

// The test imitates Spock's catalog, which has the same table as pglogical's.
func TestUnfinishedCopyOfExtensionIsNamed(t *testing.T) {
	t.Parallel()
	longtest.SkipBelow(t, longtest.Full)
	s := pgtest.Start(t, pgtest.Options{})
	execOn(t, s, "update pg_extension set extname = 'spock'; create schema spock; create table spock.local_sync_status as select 'd' as sync_status, 'public'::name as sync_nspname, 't'::name as sync_relname")
	require.Contains(t, diagnoseServers(t, s.DSN()+patient), "The initial copy of public.t isn't finished")
}

// The test imitates multimaster's catalog.
func TestSubscriptionsOfMultimasterAreNoWarning(t *testing.T) {
	t.Parallel()
	longtest.SkipBelow(t, longtest.Full)
	s := pgtest.Start(t, pgtest.Options{})
	execOn(t, s, "update pg_extension set extname = 'multimaster'; create subscription mtm_sub_2 connection '' publication multimaster with (connect = false)")
	text := diagnoseServers(t, s.DSN()+patient)
	assert.Contains(t, text, "Problems: 0. Warnings: 0.")
	assert.Contains(t, text, "Locks on multimaster")
}

func TestForeignKeysOnSeveralWritersAreAWarning(t *testing.T) {
	t.Parallel()
	longtest.SkipBelow(t, longtest.Full)
	a, b := pgtest.Start(t, pgtest.Options{}), pgtest.Start(t, pgtest.Options{})
	const warning = "The database has foreign keys"
	declared := a.DSN() + patient + "&engine=synchronous"
	assert.NotContains(t, diagnoseServers(t, declared, b.DSN()), warning)
	execOn(t, a, "create table t (id int primary key, parent int references t)")
	assert.Contains(t, diagnoseServers(t, declared, b.DSN()), warning)
	assert.NotContains(t, diagnoseServers(t, declared+"&max_writers=1", b.DSN()), warning)
}
