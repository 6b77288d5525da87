package simnode

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/control/address"
	"github.com/anywriter/anywriter/simnode/internal/node"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dump"
	"github.com/anywriter/anywriter/simnode/internal/world/evlog"
)

// Event is something that happened to the cluster, such as a fault.
type Event struct {
	// Seq counts from 1 without gaps: a watcher sees what it missed.
	Seq uint64
	// At is the time since the cluster was built.
	At time.Duration
	// Source says who, such as "node/2", Kind what in one word, such as "kill".
	Source, Kind, Text string
}

// String gives one line.
func (e Event) String() string {
	return fmt.Sprintf("%10.3fs %-10s %-9s %s", e.At.Seconds(), e.Source, e.Kind, e.Text)
}

// Watch gives the events from now on until stop is called or the cluster is
// closed, both of which close the channel. A watcher that is more than 256 events behind misses some.
func (s *Sim) Watch() (events <-chan Event, stop func()) {
	sub := s.log.Subscribe(256)
	out := make(chan Event)
	quit := make(chan struct{})
	var joined sync.WaitGroup
	// Ends when stop closes the subscription or nobody reads any more.
	joined.Go(func() {
		defer close(out)
		for e := range sub.Events() {
			select {
			case out <- event(e):
			case <-quit:
				return
			}
		}
	})
	stop = sync.OnceFunc(func() {
		close(quit)
		sub.Close()
		joined.Wait()
	})
	s.atClose(stop)
	return out, stop
}

// Events gives the newest events, oldest first.
func (s *Sim) Events() []Event {
	var out []Event
	for _, e := range s.log.Events() {
		out = append(out, event(e))
	}
	return out
}

func event(e evlog.Event) Event {
	words := []string{e.Text}
	for _, f := range e.Fields {
		words = append(words, f.Key+"="+f.Value)
	}
	return Event{Seq: e.Seq, At: e.At, Source: e.Source, Kind: e.Kind, Text: strings.TrimSpace(strings.Join(words, " "))}
}

// Intercept makes every node call a set around each statement and commit, also for sessions that
// are open already. Sets are called in the order in which they were added. Undo doesn't wait for
// calls: a statement that is under way still ends with its After.
func (s *Sim) Intercept(set hook.Set) Undo {
	remove := s.seam.Add(set)
	if set.Detailed {
		s.keepVersions()
	}
	return sync.OnceFunc(func() {
		if remove(); set.Detailed {
			s.keepVersions()
		}
	})
}

// keepVersions lets the running nodes keep or give up the old rows that hook.Action.AsOf needs.
func (s *Sim) keepVersions() {
	for _, p := range s.running() {
		p.sessions.KeepVersions()
	}
}

// Locks returns which sessions wait for which, and how many advisory locks each holds. It covers
// rows, unique keys, tables, advisory locks and the commands that need a database for themselves.
// A waiter is gone from it by the time that hook.Set.After is called for the statement that has
// released the lock. On the simulated storage a row is locked on its own node only: sessions of
// two nodes don't wait for each other's rows, and the later commit fails with 40001.
func (s *Sim) Locks(ctx context.Context) (hook.Locks, error) {
	if s.isClosed() {
		return hook.Locks{}, ErrClosed
	}
	if s.postgres != nil {
		return s.postgresLocks(ctx)
	}
	var nodes []*session.Factory
	for _, p := range s.running() {
		nodes = append(nodes, p.sessions)
	}
	return session.Locks(nodes), nil
}

// postgresLocks is Locks in front of a PostgreSQL server.
func (s *Sim) postgresLocks(ctx context.Context) (hook.Locks, error) {
	var pids []uint32
	for _, p := range s.running() {
		for _, conn := range p.server.Conns() {
			pids = append(pids, conn.PID)
		}
	}
	locks, err := s.postgres.Locks(ctx, pids)
	if err != nil {
		return hook.Locks{}, fmt.Errorf("simnode: Locks: %w", err)
	}
	return locks, nil
}

// Dump returns the committed rows and the schema of a database. It waits for no lock and calls no
// hook. On the simulated storage it has every commit that was decided before the call, so a call
// from hook.Set.AfterCommit includes that commit. It waits for a node that has them until ctx ends.
//
// In front of PostgreSQL, a table that a session holds exclusively has the rows of the last Dump.
// If no Dump has seen the table, that is an error.
func (s *Sim) Dump(ctx context.Context, database string) (hook.Dump, error) {
	if s.isClosed() {
		return hook.Dump{}, ErrClosed
	}
	d, err := s.dump(ctx, database)
	if err != nil {
		return hook.Dump{}, fmt.Errorf("simnode: Dump: %w", err)
	}
	return d, nil
}

func (s *Sim) dump(ctx context.Context, database string) (hook.Dump, error) {
	if s.postgres != nil {
		return s.postgres.Dump(ctx, database)
	}
	_, tx, err := s.begin(ctx, database, mvcc.RepeatableRead, true)
	if err != nil {
		return hook.Dump{}, err
	}
	defer tx.Finish()
	return dump.Database(ctx, tx, s.roles)
}

// begin starts a transaction in a database, on a node that has all commits. The caller finishes it.
func (s *Sim) begin(ctx context.Context, database string, iso mvcc.Isolation, readOnly bool) (*node.Node, *mvcc.Txn, error) {
	core, err := s.currentNode(ctx)
	if err != nil {
		return nil, nil, err
	}
	tx := core.Begin(iso, readOnly)
	d, err := catalog.FindDatabase(tx, database)
	if err != nil {
		tx.Finish()
		return nil, nil, err
	}
	tx.SetDatabase(d.OID)
	return core, tx, nil
}

// currentPoll is after how long currentNode looks whether another node has overtaken the one that it
// waits for.
const currentPoll = 10 * time.Millisecond

// currentNode returns a node that has applied the whole log, as it was at the call.
func (s *Sim) currentNode(ctx context.Context) (*node.Node, error) {
	end := txlog.LSN(s.volume.VDL())
	for ctx.Err() == nil {
		var ahead *node.Node
		for _, p := range s.running() {
			if ahead == nil || p.node.Applied() > ahead.Applied() {
				ahead = p.node
			}
		}
		if ahead == nil {
			return nil, errors.New("no node is running")
		}
		slice, cancel := context.WithTimeout(ctx, currentPoll)
		err := ahead.WaitApplied(slice, end)
		cancel()
		if err == nil {
			return ahead, nil
		}
	}
	return nil, fmt.Errorf("no node has applied the whole log: %w", context.Cause(ctx))
}

// LogLength is the position up to which the volume's log is durable.
func (s *Sim) LogLength() uint64 { return uint64(s.volume.VDL()) }

// StorageStatus is the state of a storage node at one moment.
type StorageStatus struct {
	// Number and AZ count from 1.
	Number, AZ int
	Running    bool
	// Refilling says that it was replaced, and takes no part until it has read three others.
	Refilling bool
	// Stored is the highest log position that it has. Up to Complete it has the durable log
	// without a gap, and up to Cut as a checkpoint.
	Stored, Complete, Cut uint64
}

// Storage returns the storage nodes; none if a PostgreSQL server stands for them.
func (s *Sim) Storage() []StorageStatus {
	if s.postgres != nil {
		return nil
	}
	out := make([]StorageStatus, address.StorageNodes)
	for i := range out {
		id := message.StorageID(i + 1)
		n := s.volume.Storage(id)
		out[i] = StorageStatus{
			Number: i + 1, AZ: s.volume.AZ(id), Running: n.Running, Refilling: n.Refilling,
			Stored: n.Tail, Complete: n.Settled, Cut: n.Cut,
		}
	}
	return out
}

// HeadStatus is the state of one of the storage's three heads at one moment.
type HeadStatus struct {
	// Number counts from 1.
	Number int
	State  State
	// Leads says that this head has taken over last, and has not been killed or stepped down since.
	Leads bool
	// Epoch is the one in which the head leads, or believes so. It rises with each takeover,
	// and is 0 for a standby.
	Epoch uint32
}

// Heads returns the storage's heads; none if a PostgreSQL server stands for the storage.
func (s *Sim) Heads() []HeadStatus {
	if s.postgres != nil {
		return nil
	}
	var list []HeadStatus
	for i, h := range s.volume.Heads() {
		status := HeadStatus{Number: i + 1, State: StateRunning, Epoch: uint32(h.Leads)}
		status.Leads = h.Leads != 0 && status.Number == s.Head()
		switch {
		case h.Killed:
			status.State = StateKilled
		case h.Frozen:
			status.State = StateFrozen
		}
		list = append(list, status)
	}
	return list
}

// Head returns the number of the head that has taken over last, 1 to 3. At first it is 1.
func (s *Sim) Head() int { return s.storage.Leader() }
