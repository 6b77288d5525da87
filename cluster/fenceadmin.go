package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"strconv"
	"sync"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/commitfence"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/internal/fence"
)

// MinFenceAge, one hour, is the minimum age at which rows of the fence table may be purged. The
// rows must outlive every connection that could still deliver a COMMIT, and every attempt to
// resolve one.
const MinFenceAge time.Duration = fence.MinAge

// FenceStatus describes the fence table.
type FenceStatus struct {
	// Table is its qualified name.
	Table string
	// Rows counts its rows, Marks those among them that say aborted.
	Rows, Marks int64
	// Oldest is the time of the oldest row, by the server's clock; zero if there
	// is none.
	Oldest time.Time
}

// errFenceOff is returned where a fence is administered that isn't configured.
var errFenceOff = errors.New("anywriter: the configuration has no commit fence: set commit_fence=table")

// InstallFence makes the schema and the fence table that the configuration
// names, unless they exist. It needs the privilege to create them; the table
// then belongs to the session's role. An existing table isn't changed or
// checked: opening a cluster with commit_fence=table does that.
func InstallFence(ctx context.Context, config Config) error {
	config, _, err := config.resolve()
	if err != nil {
		return err
	}
	f, err := commitfence.New(*config.Settings.toDSN())
	if err != nil {
		return err
	}
	if !f.On {
		return errFenceOff
	}
	config.Settings.CommitFence = "off" // the table may not exist yet
	c, err := Open(ctx, config)
	if err != nil {
		return err
	}
	defer c.Close()
	s := c.NewSession()
	defer s.Release()
	// The commands skip objects that already exist.
	ctx = WithIdempotent(ctx)
	for _, command := range f.Table.Install() {
		if _, err := s.Exec(ctx, command, nil); err != nil {
			return fmt.Errorf("install fence table %s: %w", f.Table, err)
		}
		s.Release()
	}
	return nil
}

// FenceNode is what one node says about the commit fence.
type FenceNode struct {
	// Addr is the node's address, Engine what was found there.
	Addr, Engine string
	// Autocommit is true if statements outside transactions are fenced too: the
	// server was seen to run several statements before one Sync as one
	// transaction.
	Autocommit bool
	// Err is why the node can't be used with a fence, or nil.
	Err error
	// ByID is true if transactions are fenced by their IDs and not by rows.
	ByID bool
}

// CheckFence asks every node, over a connection of its own to each, whether the
// commit fence can be used there. The result is in the order of the DSN.
func (c *Cluster) CheckFence(ctx context.Context) ([]FenceNode, error) {
	if !c.fence.On {
		return nil, errFenceOff
	}
	if err := c.WaitDiscovery(ctx); err != nil {
		return nil, err
	}
	members := c.topology.Members()
	if len(members) == 0 { // no discovered node could join
		return nil, publicError(c.topology.Unavailable())
	}
	out := make([]FenceNode, len(members))
	var all sync.WaitGroup
	for i, n := range members {
		all.Go(func() { // ends when the node has answered or the context is over
			out[i] = FenceNode{Addr: n.Addr(), Err: n.Examine(ctx)}
			if e, ok := out[i].Err.(*topology.RefusedError); ok {
				out[i].Err = &OpError{Node: e.Node, Outcome: NotSent, Attempts: 1, Err: e.Err}
			}
			means := c.fence.Methods(n)
			if out[i].Err == nil {
				out[i].Err = means.Unavailable
			}
			out[i].Engine, out[i].Autocommit, out[i].ByID = n.Profile().String(), means.Rows && n.ImplicitTx(), means.IDs != nil
		})
	}
	all.Wait()
	if why := c.topology.Divided(); why != nil {
		for i, n := range members {
			out[i] = FenceNode{Addr: out[i].Addr, Engine: out[i].Engine, Err: either(out[i].Err, c.fence.errorOn(n, why))}
		}
	}
	return out, nil
}

// FenceStatus counts the rows of the fence table. It reads all of it.
func (c *Cluster) FenceStatus(ctx context.Context) (FenceStatus, error) {
	if !c.fence.On {
		return FenceStatus{}, errFenceOff
	}
	status := FenceStatus{Table: c.fence.Table.String()}
	rows, marks, oldest := c.fence.Table.Count()
	for _, query := range []struct {
		sql  string
		into any
	}{{rows, &status.Rows}, {marks, &status.Marks}, {oldest, &status.Oldest}} {
		if err := c.queryScalar(ctx, query.sql, query.into); err != nil {
			return status, err
		}
	}
	return status, nil
}

// queryScalar scans the single value of a query. It leaves into unchanged if the value is NULL.
func (c *Cluster) queryScalar(ctx context.Context, sql string, into any) error {
	s := c.NewSession()
	defer s.Release()
	rows, err := s.Query(ctx, sql, nil)
	if err != nil {
		return err
	}
	for rows.Next() {
		field, value := rows.Fields()[0], rows.Values()[0]
		if value == nil {
			continue
		}
		if err := rows.TypeMap().Scan(field.DataTypeOID, field.Format, value, into); err != nil {
			_ = rows.Close() // the scan error matters more
			return err
		}
	}
	return rows.Close()
}

// purgeBatchRows is the expected number of rows for one statement of a purge. So few rows hold
// their locks for only milliseconds.
const purgeBatchRows = 2000

// PurgeFence deletes the rows of the fence table that are older than age by the server's clock,
// and returns their number. It deletes in small transactions, so it may run under load. age must
// be at least [MinFenceAge].
func (c *Cluster) PurgeFence(ctx context.Context, age time.Duration) (int64, error) {
	if !c.fence.On {
		return 0, errFenceOff
	}
	if age < MinFenceAge {
		return 0, fmt.Errorf("anywriter: fence rows younger than %v may still be needed; asked to purge those older than %v", MinFenceAge, age)
	}
	status, err := c.FenceStatus(ctx)
	if err != nil {
		return 0, err
	}
	var now time.Time
	if err := c.queryScalar(ctx, "select clock_timestamp()", &now); err != nil {
		return 0, err
	}
	// The keys are random, so equal parts of their range have equal shares.
	steps := 1 << min(16, bits.Len64(uint64(status.Rows/purgeBatchRows)))
	var deleted int64
	for i := range steps {
		low, high := keyRange(i, steps)
		n, err := c.purge(ctx, low, high, now.Add(-age))
		deleted += n
		if err != nil {
			return deleted, err
		}
	}
	return deleted, nil
}

// purge deletes one slice. Doing it twice does no harm.
func (c *Cluster) purge(ctx context.Context, low, high commitfence.ID, before time.Time) (int64, error) {
	sql, limit := c.fence.Table.PurgeSlice(), int64(0)
	for _, n := range c.topology.Members() {
		if rows := n.Profile().RowLimit; rows > 0 {
			limit = min(purgeBatchRows, rows-1) // the statement adds a row of its own
			sql = c.fence.Table.PurgeSliceLimited(limit)
		}
	}
	s := c.NewSession()
	defer s.Release()
	for deleted := int64(0); ; s.Release() {
		tag, err := s.Exec(WithIdempotent(ctx), sql, []any{low.String(), high.String(), before})
		if err != nil {
			return deleted, err
		}
		deleted += tag.RowsAffected()
		if limit == 0 || tag.RowsAffected() < limit && tag.String() != TagResolved {
			return deleted, nil
		}
	}
}

// keyRange returns the inclusive bounds of part i, when the keys are divided into equal parts. The
// number of parts must be a power of two.
func keyRange(i, of int) (low, high commitfence.ID) {
	shift := 64 - bits.TrailingZeros(uint(of))
	binary.BigEndian.PutUint64(low[:], uint64(i)<<shift)
	for k := range high {
		high[k] = 0xff
	}
	if next := uint64(i+1) << shift; next != 0 {
		binary.BigEndian.PutUint64(high[:], next-1)
	}
	return low, high
}

// String lists the status in one line.
func (s FenceStatus) String() string {
	line := s.Table + ": " + strconv.FormatInt(s.Rows, 10) + " rows, " + strconv.FormatInt(s.Marks, 10) + " of them marks of aborted transactions"
	if !s.Oldest.IsZero() {
		line += ", the oldest of " + s.Oldest.UTC().Format(time.RFC3339)
	}
	return line
}
