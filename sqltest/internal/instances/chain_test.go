package instances

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// The middle of a chain reads from one server and provides to another, so it has the links of a member of a mesh.
// A program lists it with a standby, which is down.
func TestMiddleOfAChainIsNoMesh(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	m := &mesh{replication: pglogical{}}
	head, middle, tail := m.startServer(t), m.startServer(t), m.startServer(t)
	m.subscribe(t, middle, head, false)
	m.subscribe(t, tail, middle, false)
	middle.exec(t, "revoke usage on schema pglogical from app")
	write := func(role, other string, timeout time.Duration, keys ...string) error {
		listed := strings.Replace(dsn([]*server{middle}, keys...), middle.Addr(), middle.Addr()+","+other, 1)
		db := drivertest.OpenDSN(t, strings.Replace(listed, "app:app", role, 1))
		defer db.Close()
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		_, err := db.ExecContext(ctx, emptyWriteSQL)
		return err
	}
	const patient, beyondDelay = 30 * time.Second, 4 * time.Second
	standby := pgtest.ReserveAddr(t)

	assert.ErrorContains(t, write("postgres", standby, beyondDelay), "engine=postgres", "nothing tells it from a mesh of two")
	assert.NoError(t, write("app:app", standby, patient, "engine=postgres"))

	m.unsubscribe(t, middle, head)
	middle.exec(t, "select pglogical.create_subscription('default', $1, synchronize_data => false)", head.conninfo())
	eventually(t, func(t *assert.CollectT) {
		if !assert.Equal(t, "replicating", value[string](t, middle, "select status from pglogical.show_subscription_status()")) {
			wakeManager(t, middle)
		}
	})
	assert.NoError(t, write("postgres", standby, patient), "no mesh forwards all origins")

	middle.exec(t, "select pg_create_physical_replication_slot('standby')")
	assert.NoError(t, write("app:app", standby, patient), "the idle slot accounts for the missing host")

	require.NoError(t, tail.Stop())
	middle.await(t, "select not bool_or(active) from pg_replication_slots")
	assert.ErrorContains(t, write("app:app", tail.Addr(), beyondDelay), "may be the one writer", "the missing host may be the slot's reader")
}

// After the cutover, the old server is read-only and subscribes to the new one, whose subscription is disabled.
func TestUpgradeWithAWayBackIsNoMeshIfTheProgramSaysSo(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	t.Parallel()
	m := &mesh{replication: pglogical{}}
	old, upgraded := m.startServer(t), m.startServer(t)
	m.subscribe(t, upgraded, old, false)
	m.alter(t, upgraded, old, "disable")
	m.subscribe(t, old, upgraded, false)
	setReadOnly(t, old)
	write := func(timeout time.Duration, keys ...string) (port int, err error) {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		err = drivertest.OpenDSN(t, dsn([]*server{old, upgraded}, keys...)).QueryRowContext(ctx, emptyWriteSQL).Scan(&port)
		return port, err
	}
	_, err := write(5 * time.Second)
	assert.ErrorContains(t, err, "set engine=postgres")
	port, err := write(20*time.Second, "engine=postgres")
	require.NoError(t, err)
	assert.Equal(t, upgraded.Port(), port)
}
