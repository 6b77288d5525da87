package doctor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/pgtest"
)

func TestStandbyThatStopsOrLags(t *testing.T) {
	longtest.Skip(t)
	primary := pgtest.Start(t, pgtest.Options{})
	standby := primary.Standby(t)
	both := func(keys string) string { return diagnose(t, nil, primary.DSN()+patient+keys, standby.DSN()) }
	require.Contains(t, both(""), "Problems: 0. Warnings: 0.")

	require.NoError(t, standby.Set("recovery_min_apply_delay", "1h"))
	execOn(t, primary, "create table t ()")
	require.Regexp(t, "(?s)warning +Its replication lags by .*Problems: 0", both(""))
	require.Regexp(t, "PROBLEM +Its replication lags by .*max_lag keeps", both("&max_lag=1s"))

	execOn(t, standby, "select pg_wal_replay_pause()")
	require.Regexp(t, "PROBLEM +Its replication has stopped", both(""))
}

func TestSubscriptionThatHasStopped(t *testing.T) {
	longtest.Skip(t)
	logical := pgtest.Options{Settings: map[string]string{"wal_level": "logical"}}
	provider, subscriber := pgtest.Start(t, logical), pgtest.Start(t, logical)
	execOn(t, provider, "create publication p")
	execOn(t, subscriber, "create role app login")
	execOn(t, subscriber, "create subscription s connection '"+provider.DSN()+"' publication p with (enabled = false)")
	require.Regexp(t, "PROBLEM +Its replication has stopped", diagnose(t, nil, provider.DSN()+patient+"&engine=mesh", subscriber.DSN()))
	require.Contains(t, diagnose(t, nil, subscriber.DSN()+patient+"&user=app"), "Replication has stopped for 1 of its subscriptions")
}
