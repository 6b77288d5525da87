package multimaster

import (
	"database/sql"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

const asListed = "writer_order=listed"

// listing returns the nodes in another order.
func (n nodes) listing(order ...int) nodes {
	listed := nodes{admin: n.admin}
	for _, i := range order {
		listed.addrs = append(listed.addrs, n.addrs[i])
	}
	return listed
}

func TestListedHostIsTheOneWriter(t *testing.T) {
	longtest.NeedsRealTime(t) // its nodes listen on TCP
	onBoth(t, func(t *testing.T, n nodes) {
		f := newLockFixture(t, n)
		n = n.listing((f.index+1)%3, (f.index+2)%3, f.index)
		first := []string{portOf(n.addrs[0])}
		db, spread := n.open(t, asListed), n.open(t, asListed, spreadWrites)
		assert.Equal(t, first, portsOf(func() string { return value(t, db, "insert into t (v) values (1) returning "+portSQL) }))
		assert.Equal(t, first, portsOf(func() string { return value(t, spread, "select "+portSQL+" from t where id = 0 for update") }))
		assert.Empty(t, drivertest.ClusterOf(t, db).Stats().WriterOrderHint)
		assert.Contains(t, drivertest.ClusterOf(t, n.open(t)).Stats().WriterOrderHint, "pgx would write to "+n.addrs[0])
	})
}

// orphanRaces runs races between a child's INSERT and its parent's DELETE.
type orphanRaces struct {
	// parents counts the rows of that table that have been used.
	parents int
}

const racesPerStep = 40

// run lets one program insert the children and another delete their parents, and counts the orphans.
func (r *orphanRaces) run(t *testing.T, step string, inserter, deleter *sql.DB) int {
	first := r.parents + 1
	r.parents += racesPerStep
	require.NoError(t, inRunTx(t.Context(), deleter, fmt.Sprintf("insert into parents select generate_series(%d, %d)", first, r.parents)))
	require.NoError(t, inserter.PingContext(t.Context()))
	for id := first; id <= r.parents; id++ {
		var inserted error
		var both sync.WaitGroup
		both.Go(func() { // ends with the transaction
			inserted = inTxAfterRead(t.Context(), inserter, fmt.Sprintf("insert into children values (%d)", id))
		})
		deleted := inTxAfterRead(t.Context(), deleter, fmt.Sprintf("delete from parents where id = %d", id))
		both.Wait()
		require.NoError(t, deleted, step)
		if !violatesForeignKey(inserted) {
			require.NoError(t, inserted, step)
		}
	}
	orphans, err := strconv.Atoi(value(t, deleter, "select count(*) from children where parent >= $1", first))
	require.NoError(t, err)
	t.Logf("%s: %d orphans in %d races", step, orphans, racesPerStep)
	return orphans
}

// TestWriterOrderRecipes follows docs/guides/migrating.md, and then moves the writer by a shutdown.
// Each step runs an old and a new instance of a service side by side.
func TestWriterOrderRecipes(t *testing.T) {
	m, n := startRealAndSlow(t)
	a := newLockFixture(t, n).index // the writer in the default order
	b, c := (a+1)%3, (a+2)%3
	n.exec(t, "create table parents (id int primary key)",
		"create table children (parent int primary key references parents on delete cascade)", "grant all on parents, children to app")
	var races orphanRaces

	onPgx, listed := openPgx(t, n.listing(c, a, b)), n.listing(c, a, b).open(t, asListed)
	assert.Positive(t, races.run(t, "from pgx, without the key", onPgx, n.listing(c, a, b).open(t)))
	assert.Zero(t, races.run(t, "from pgx", onPgx, listed))

	assert.Zero(t, races.run(t, "from the default order", n.listing(c, a, b).open(t), n.listing(a, c, b).open(t, asListed)))

	assert.Positive(t, races.run(t, "to another writer, in one step", listed, n.listing(b, c, a).open(t, asListed)))
	prepared := n.listing(c, b, a).openProbing(t, asListed)
	assert.Zero(t, races.run(t, "the next writer becomes second", listed, prepared))

	require.NoError(t, m.Nodes[c].Stop())
	moved := openDB(t, "anywriter", n.listing(b, c, a).dsn(asListed))
	awaitWriter(t, prepared, n.addrs[b])
	awaitWriter(t, moved, n.addrs[b])
	assert.Zero(t, races.run(t, "the old writer is stopped", prepared, moved))

	require.NoError(t, m.Nodes[c].Restart())
	m.AwaitOnline(t)
	drivertest.WaitRoles(t, moved, slices.Repeat([]cluster.Role{cluster.RoleWriter}, 3)...)
	awaitWriter(t, moved, n.addrs[b])
	assert.Zero(t, races.run(t, "the old writer is back", openPgx(t, n.listing(b, c, a)), moved))
}

// awaitWriter waits until a program's writes succeed on a node.
func awaitWriter(t *testing.T, db *sql.DB, addr string) {
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		var port string
		assert.NoError(c, db.QueryRowContext(t.Context(), "insert into t (v) values (1) returning "+portSQL).Scan(&port))
		assert.Equal(c, portOf(addr), port)
	}, 2*time.Minute, 100*time.Millisecond)
}
