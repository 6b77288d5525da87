package checkpoint

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
)

// Checkpoint is the fold of the log up to an LSN. It is immutable, and so safe for concurrent
// use. Nil is the checkpoint of the empty log.
type Checkpoint struct {
	lsn      txlog.LSN
	pages    []*Page // by table and key; they don't overlap
	parts    []Logged
	standing map[subject]Logged
	notices  []Row
	dropped  txlog.LSN // of the newest notification that notices lacks
}

// Row is a write and the LSN of its commit.
type Row struct {
	txlog.Write
	LSN txlog.LSN
}

// Logged is a record and its place in the log.
type Logged struct {
	LSN    txlog.LSN
	Record message.Record
}

// subject is what a record outside of transactions is about. A newer record about it replaces
// the older one.
type subject struct {
	kind     message.RecordKind
	node     txlog.NodeID
	sequence uint32
}

func subjectOf(r *message.Record) subject { return subject{r.Kind, r.Node, r.Sequence} }

// value returns the fields of a checkpoint that may be nil.
func (c *Checkpoint) value() Checkpoint {
	if c == nil {
		return Checkpoint{}
	}
	return *c
}

// LSN returns the position of the last record that is folded in.
func (c *Checkpoint) LSN() txlog.LSN { return c.value().lsn }

// Pages returns the live rows by table and key. The caller must not change the slice.
func (c *Checkpoint) Pages() []*Page { return c.value().pages }

// Rows returns the rows of all pages.
func (c *Checkpoint) Rows() iter.Seq[Row] {
	return func(yield func(Row) bool) {
		var rows []Row
		for _, p := range c.Pages() {
			rows = p.AppendRows(rows[:0])
			for _, r := range rows {
				if !yield(r) {
					return
				}
			}
		}
	}
}

// Records returns, in the order of the log, the parts of undecided transactions and the last
// record of each other kind about each node and sequence. Commits and tombstones are not kept.
func (c *Checkpoint) Records() []Logged {
	v := c.value()
	list := slices.AppendSeq(slices.Clone(v.parts), maps.Values(v.standing))
	slices.SortFunc(list, func(a, b Logged) int { return cmp.Compare(a.LSN, b.LSN) })
	return list
}

// Notices returns the notifications that were committed after an LSN. complete is false if the
// checkpoint has dropped some of them.
func (c *Checkpoint) Notices(after txlog.LSN) (list []Row, complete bool) {
	v := c.value()
	from, _ := slices.BinarySearchFunc(v.notices, after+1, func(r Row, lsn txlog.LSN) int { return cmp.Compare(r.LSN, lsn) })
	return slices.Clip(v.notices[from:]), v.dropped <= after
}

// Base returns the checkpoint with which another log can begin. It has the rows and the counters,
// and nothing about nodes, undecided transactions or notifications.
func (c *Checkpoint) Base() *Checkpoint {
	v := c.value()
	standing := maps.Clone(v.standing)
	maps.DeleteFunc(standing, func(s subject, _ Logged) bool { return s.kind != message.RecordSequence })
	return &Checkpoint{lsn: v.lsn, pages: v.pages, standing: standing}
}
