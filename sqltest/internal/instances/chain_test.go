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

	assert.NoError(t, write("postgres", standby, patient), "the catalog names another provider")
	assert.ErrorContains(t, write("app:app", standby, beyondDelay), "engine=postgres", "nothing tells it from a mesh of two")
	assert.NoError(t, write("app:app", standby, patient, "engine=postgres"))

	middle.exec(t, "select pg_create_physical_replication_slot('standby')")
	assert.NoError(t, write("app:app", standby, patient), "the idle slot accounts for the missing host")

	// Now the head is the middle's only peer, in both directions, and has stopped.
	m.unsubscribe(t, tail, middle)
	m.subscribe(t, head, middle, false)
	require.NoError(t, head.Stop())
	assert.ErrorContains(t, write("postgres", head.Addr(), beyondDelay), "may be the one writer")
}
