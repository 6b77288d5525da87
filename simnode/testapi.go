package simnode

import (
	"context"
	"net/url"
	"slices"
	"time"

	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/internal/simsupport/migrationwatch"
	"github.com/anywriter/anywriter/internal/simsupport/missingfeature"
	"github.com/anywriter/anywriter/internal/simsupport/scratchdb"
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/control/fault"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/server/adminsql"
)

// testAPI has the functions that the simulator's own tests, simtest, explore and the command need, and users don't.
type testAPI struct{}

// testAccess lets those packages obtain a testAPI. The alias hides the embedded field.
type testAccess = friend.Access[testAPI]

var _ testAPI = friend.Of(Sim{}.testAccess)

// StartWithoutSharedLocks is Start with a separate lock table on each node. Tests use it to show
// that certification alone keeps the data consistent.
func (testAPI) StartWithoutSharedLocks(ctx context.Context, cfg Config) (*Sim, error) {
	return start(ctx, cfg, nil, nil)
}

// StartIn is Start in front of the database of a Scope, which the caller closes after the Sim. With a
// nil scope it is Start.
func (testAPI) StartIn(ctx context.Context, cfg Config, scope *scratchdb.Scope) (*Sim, error) {
	if scope != nil {
		cfg.Postgres = scope.DSN()
	}
	return start(ctx, cfg, lock.NewCluster(), scope)
}

// WatchMigrations shows w the statements on the database of Sim.DSN. w may be nil.
func (testAPI) WatchMigrations(s *Sim, w *migrationwatch.Watch) {
	if w == nil {
		return
	}
	observer, database := w.NewObserver(), s.database()
	s.Intercept(hook.Set{After: func(st hook.Statement, r hook.Result) {
		if st.Database == database {
			observer.Observe(st.SQL, r.Tag, r.Code)
		}
	}})
}

// LogMissingFeatures adds to log, in place of an earlier one, each feature that the simulator lacks and whose
// error an exception handler catches. log may be nil.
func (testAPI) LogMissingFeatures(s *Sim, log *missingfeature.Log) { s.missing.Store(log) }

// HasReadClock reports whether a result of SQL has depended on the present time. The views of sessions don't count.
func (testAPI) HasReadClock(s *Sim) bool { return s.clockUse.Used() }

// TryCommit commits an empty transaction through a node's quorum and the storage. No hook and no fault of statements
// sees it.
func (testAPI) TryCommit(ctx context.Context, n *Node) error {
	p := n.process.Load()
	if p == nil {
		return errKilled
	}
	result := make(chan error, 1)
	go func() { result <- p.node.Vote(ctx) }() // ends with the node's response, which a freeze holds up, or with its process
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// ActiveFaults returns the active faults, oldest first.
func (testAPI) ActiveFaults(s *Sim) []fault.Injection { return s.faults.Active() }

// StorageOutage says why the storage can take no commit, if the states of its parts show that.
func (testAPI) StorageOutage(s *Sim) string { return s.storage.Outage() }

// CheckAddable returns the outage that would keep Sim.AddNode waiting, or nil.
func (testAPI) CheckAddable(s *Sim) error { return s.addableNow() }

// CheckRemovable returns the reason why Sim.RemoveNode would refuse a node or wait, or nil.
func (testAPI) CheckRemovable(s *Sim, n *Node) error { return s.removableNow(n) }

// PresentNodes is Sim.Nodes with the nodes that are being added or removed.
func (testAPI) PresentNodes(s *Sim) []*Node {
	return slices.DeleteFunc(slices.Clone(s.everyNode()), func(n *Node) bool { return n.removed.Load() })
}

// WatchAdminSQL shows watch the statements that name the schema simnode, which no hook sees.
func (testAPI) WatchAdminSQL(s *Sim, watch adminsql.Watcher) (stop func()) {
	return s.adminSQL.Watch(watch)
}

// MaintenanceUser returns the login to a cluster with Config.DSQL for the tools' own SQL. Its sessions
// are a superuser's, on the plain engine: DSQL's refusals and limits don't hold for them.
func (testAPI) MaintenanceUser() *url.Userinfo {
	return url.UserPassword(catalog.Bootstrap, maintenancePassword())
}

// AdvanceClockExceptForTokens is Sim.AdvanceClock for a client that doesn't know of the jump, and goes
// on signing its tokens with the real time.
func (testAPI) AdvanceClockExceptForTokens(s *Sim, d time.Duration) error {
	s.tokenDelay.Add(int64(d))
	return s.AdvanceClock(d)
}

// UseKeyOrder makes all tables of a new cluster give their rows in the order of their keys.
func (testAPI) UseKeyOrder(s *Sim) { s.rowOrder.UseKeys() }

// SaveRowOrder is mvcc.Txn.SaveOrder for the database of Sim.DSN. It returns nil with Config.Postgres.
func (testAPI) SaveRowOrder(ctx context.Context, s *Sim, previous mvcc.SavedOrder) (mvcc.SavedOrder, error) {
	if s.postgres != nil {
		return nil, nil
	}
	_, tx, err := s.begin(ctx, s.database(), mvcc.RepeatableRead, true)
	if err != nil {
		return nil, err
	}
	defer tx.Finish()
	return tx.SaveOrder(previous), nil
}

// RestoreRowOrder commits mvcc.Txn.RestoreOrder in the database of Sim.DSN. No trigger and no hook sees
// that. It does nothing with Config.Postgres.
func (testAPI) RestoreRowOrder(ctx context.Context, s *Sim, orders ...mvcc.SavedOrder) error {
	if s.postgres != nil {
		return nil
	}
	core, tx, err := s.begin(ctx, s.database(), mvcc.ReadCommitted, false)
	if err != nil {
		return err
	}
	if err := tx.RestoreOrder(ctx, orders); err != nil {
		tx.Finish()
		return err
	}
	_, err = core.Commit(ctx, tx)
	return err
}
