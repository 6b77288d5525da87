package simnode

import (
	"context"
	"sort"
	"sync"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/node"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
)

// place fits the sessions of a new process to the role that the node has now, and reports whether
// that is the single writer's.
func (n *Node) place(core *node.Node, cfg *session.Config) (writer bool) {
	c := n.sim.control
	if c == nil {
		return false
	}
	writer = c.writer.Load() == n
	cfg.SingleWriter = session.SingleWriter{
		Endpoint: n.sim.ClusterEndpoint(), Standby: !writer,
		Lag: func() time.Duration { return c.commits.lag(core.Applied()) },
	}
	if n.sim.cfg.Aurora {
		cfg.SingleWriter.Aurora = instance{n}
	}
	if writer {
		cfg.Node = writerCore{core, n}
	} else {
		cfg.Node, cfg.ReadOnly = replicaCore{core}, func() bool { return true }
	}
	return writer
}

// writerCore is the single writer as its sessions see it.
type writerCore struct {
	*node.Node
	of *Node
}

// Snapshot refuses once another node has been promoted: the cache may lack its commits.
func (w writerCore) Snapshot(ctx context.Context) (txlog.LSN, error) {
	if err := w.deposed(); err != nil {
		return 0, err
	}
	return w.Node.Snapshot(ctx)
}

// Reads implements session.Node.
func (w writerCore) Reads() error {
	if err := w.deposed(); err != nil {
		return err
	}
	return w.Node.Reads()
}

// Ready implements session.Node. The writer needs no other node.
func (w writerCore) Ready() error { return w.Reads() }

func (w writerCore) deposed() error {
	if now := w.of.sim.Writer(); now != w.of {
		return sqlerr.New("57P03", "the database system is not accepting connections").
			WithDetail("Node %d has been promoted in this node's place.", now.number)
	}
	return nil
}

// Commit notes the time, by which replicas know their lag.
func (w writerCore) Commit(ctx context.Context, tx *mvcc.Txn) (txlog.LSN, error) {
	lsn, err := w.Node.Commit(ctx, tx)
	if err == nil {
		w.of.sim.control.commits.add(lsn)
	}
	return lsn, err
}

// replicaCore is a replica as its sessions see it. As a standby does, it answers reads however far
// it is behind, and also without the writer.
type replicaCore struct{ *node.Node }

// Reads implements session.Node.
func (r replicaCore) Reads() error { return r.Serves() }

// Ready implements session.Node.
func (r replicaCore) Ready() error { return r.Serves() }

// commitTimes remembers when the log has grown. The zero value is ready, and it is safe for
// concurrent use.
type commitTimes struct {
	mu      sync.Mutex
	samples []commitTime // both fields ascend
}

type commitTime struct {
	lsn txlog.LSN
	at  time.Time
}

// maxCommitTimes bounds the memory. Older commits are remembered ever more coarsely.
const maxCommitTimes = 4096

func (t *commitTimes) add(lsn txlog.LSN) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := len(t.samples); n > 0 && lsn <= t.samples[n-1].lsn {
		return
	}
	if len(t.samples) == maxCommitTimes {
		kept := t.samples[:0]
		for i, s := range t.samples {
			if i%2 == 0 || i >= maxCommitTimes/2 {
				kept = append(kept, s)
			}
		}
		t.samples = kept
	}
	t.samples = append(t.samples, commitTime{lsn, time.Now()})
}

// lag returns the age of the oldest commit above applied; 0 if there is none.
func (t *commitTimes) lag(applied txlog.LSN) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := sort.Search(len(t.samples), func(i int) bool { return t.samples[i].lsn > applied }); i < len(t.samples) {
		return time.Since(t.samples[i].at)
	}
	return 0
}
