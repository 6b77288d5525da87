package catalog

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/topology"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/internal/isolation"
	"github.com/anywriter/anywriter/internal/sqlstate"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

const overloadsSQL = "select p.proname from pg_catalog.pg_proc p, pg_catalog.pg_namespace n " +
	"where p.provolatile <> 'i' and n.oid = p.pronamespace and n.nspname <> 'pg_catalog'"

const (
	// maxAge is how long an answer serves where many operations may need one at once: after
	// deadlines, which pass when the servers are overloaded.
	maxAge = time.Second
	// lookupTimeout bounds a lookup after a lost response. It leaves room for a dial to a near node.
	lookupTimeout = 500 * time.Millisecond
	// quickLookupTimeout is short enough that a caller whose context has ended hardly notices it.
	quickLookupTimeout = 100 * time.Millisecond
)

// Overloads knows the application's volatile functions that have the name of a built-in one,
// such as log(text, text). A text that calls one looks like a read. Overloads is safe for
// concurrent use.
//
// A call is taken for a read if the server refuses the query, or needs more than 0.1 s for it after the
// caller's context has ended.
type Overloads struct {
	topology *topology.Topology
	clock    topology.Clock

	last     atomic.Pointer[overloadList]
	running  atomic.Pointer[chan struct{}] // running is closed when the lookup that is under way has ended.
	failedAt atomic.Int64                  // failedAt is when a lookup last failed.
}

// overloadList is one answer of the catalog.
type overloadList struct {
	names     []stmtclass.Names
	queriedAt int64
}

// NewOverloads returns an Overloads that has no answer yet.
func NewOverloads(t *topology.Topology, clock topology.Clock) *Overloads {
	return &Overloads{topology: t, clock: clock}
}

// LookUp reports whether one of calls is overloaded, by a query that began at or after since.
// It avoids the node on which the work has failed.
func (v *Overloads) LookUp(calls stmtclass.Names, failed *topology.Node, since int64) decision.Answer {
	timeout := lookupTimeout + v.topology.FarthestRoundTrips(topology.LoginRoundTrips+topology.QueryRoundTrips)
	return v.answer(calls, v.refresh(failed, since, timeout))
}

// LookUpQuickly is LookUp for a caller whose context has ended. It accepts a recent answer,
// and doesn't query again soon after a failure.
func (v *Overloads) LookUpQuickly(calls stmtclass.Names, failed *topology.Node) decision.Answer {
	return v.answer(calls, v.refresh(failed, v.clock.Nanos()-int64(maxAge), quickLookupTimeout))
}

// Last is LookUp without a query.
func (v *Overloads) Last(calls stmtclass.Names) decision.Answer { return v.answer(calls, false) }

// answer searches the last list for calls. current says whether that list is new enough.
func (v *Overloads) answer(calls stmtclass.Names, current bool) decision.Answer {
	switch last := v.last.Load(); {
	case last == nil:
		return decision.Unavailable
	case slices.ContainsFunc(last.names, calls.MayHave):
		return decision.Yes
	case current:
		return decision.No
	default:
		return decision.NoBefore
	}
}

func (v *Overloads) queriedSince(since int64) bool {
	last := v.last.Load()
	return last != nil && last.queriedAt >= since
}

// query reads the catalog. A server that lacks it, or hides it, counts as having no overloads.
func (v *Overloads) query(ctx context.Context, conn *pgconn.PgConn) error {
	list := &overloadList{queriedAt: v.clock.Nanos()}
	result := isolation.Query(ctx, conn, overloadsSQL)
	if result.Err != nil && !sqlstate.IsLastingRefusal(pgerr.Code(result.Err)) {
		return result.Err
	}
	for _, row := range result.Rows {
		if len(row) == 1 && stmtclass.NameOf(row[0]) != 0 {
			list.names = append(list.names, stmtclass.NameOf(row[0]))
		}
	}
	v.last.Store(list)
	return nil
}

// refresh reports whether it has got a list from a query that began at or after since. Only
// one caller queries at a time, because a query may need a login.
func (v *Overloads) refresh(failed *topology.Node, since int64, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(v.topology.Context(), timeout)
	defer cancel()
	for !v.queriedSince(since) {
		if at := v.failedAt.Load(); timeout == quickLookupTimeout && at != 0 && at >= since {
			return false
		}
		done := make(chan struct{})
		if v.running.CompareAndSwap(nil, &done) {
			err := v.queryAnyNode(ctx, failed)
			if err != nil {
				v.failedAt.Store(v.clock.Nanos())
			}
			v.running.Store(nil)
			close(done)
			return err == nil
		}
		if other := v.running.Load(); other != nil {
			select {
			case <-*other:
			case <-ctx.Done():
				return false
			}
		}
	}
	return true
}

func (v *Overloads) queryAnyNode(ctx context.Context, failed *topology.Node) error {
	conn, release, err := borrow(ctx, v.topology, failed)
	if err != nil {
		return err
	}
	defer release()
	return v.query(ctx, conn)
}
