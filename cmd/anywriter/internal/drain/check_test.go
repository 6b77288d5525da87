package drain

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// refuses requires that a drain fails before its checkpoint and its slot.
func (o *operator) refuses(dsn, want string) error {
	o.t.Helper()
	checkpoints := strings.Count(o.server.Log(), "checkpoint starting")
	_, err := Begin(o.t.Context(), o.config(dsn))
	require.ErrorContains(o.t, err, "nothing was changed: ")
	require.ErrorContains(o.t, err, want)
	require.Equal(o.t, checkpoints, strings.Count(o.server.Log(), "checkpoint starting"))
	return err
}

func TestMissingPrivilegesAreNamed(t *testing.T) {
	o := newOperator(t, nil)
	o.exec(`create role "an operator" login`)
	dsn := o.server.DSN() + "&user=an%20operator"
	grants := map[string]string{
		`ALTER ROLE "an operator" REPLICATION;`:     `alter role "an operator" noreplication`,
		`GRANT pg_checkpoint TO "an operator";`:     `revoke pg_checkpoint from "an operator"`,
		`GRANT pg_read_all_stats TO "an operator";`: `revoke pg_read_all_stats from "an operator"`,
	}
	var missing *mesh.PrivilegeError
	require.ErrorAs(t, o.refuses(dsn, "lacks privileges"), &missing)
	o.exec(strings.Join(missing.Script, "\n"))
	o.begin(o.config(dsn)).Hold(func() { require.True(t, o.isDraining(o.server)) })

	for grant, revoke := range grants {
		o.exec(revoke)
		require.ErrorAs(t, o.refuses(dsn, "lacks privileges"), &missing)
		require.Equal(t, []string{grant}, missing.Script[2:])
		o.exec(grant)
	}
}

func TestAMissingSlotIsNamed(t *testing.T) {
	o := newOperator(t, map[string]string{"max_replication_slots": "1"})
	dsn := o.server.DSN()
	o.begin(o.config(dsn)).Hold(func() {
		o.refuses(dsn, "is already draining, for the session with the process ID "+o.exec("select active_pid from pg_replication_slots"))
		require.True(t, o.isDraining(o.server), "the second command leaves the first one's slot")
	})
	for name, want := range map[string]string{"anywriter_drain": "has a permanent replication slot", "other": "no free replication slot, with max_replication_slots = 1"} {
		o.exec("select pg_create_physical_replication_slot('" + name + "')")
		o.refuses(dsn, want)
		o.exec("select pg_drop_replication_slot('" + name + "')")
	}
}

func TestAMinimalWALIsNamed(t *testing.T) {
	o := newOperator(t, map[string]string{"wal_level": "minimal", "max_wal_senders": "0"})
	o.refuses(o.server.DSN(), "wal_level = minimal")
}

func TestPoolersAreRefused(t *testing.T) {
	o := newOperator(t, nil)
	for _, mode := range []string{"session", "transaction"} {
		o.refuses(o.server.Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": mode}}).DSN(), "is a pooler")
	}
	o.refuses(pgtest.StartPgpool(t, pgtest.PgpoolOptions{}, o.server).DSN(), "pooler")
}

func TestAuroraIsRefused(t *testing.T) {
	o := newOperator(t, nil)
	o.refuses(o.server.DSN()+"&engine=aurora&discover=off", "the engine of "+o.server.Addr()+" is aurora")
}

func TestObstacle(t *testing.T) {
	usual := facts{Major: oldestMajor, WALLevel: "replica", MaxSlots: 10}
	require.Empty(t, usual.obstacle(true))
	old, standby := usual, usual
	old.Major, standby.IsStandby = 13, true
	require.Contains(t, old.obstacle(true), "needs 15 or newer", "it has no idle_session_timeout to enforce the limit")
	require.Contains(t, standby.obstacle(true), "leads to a standby")
	require.Empty(t, standby.obstacle(false))
}
