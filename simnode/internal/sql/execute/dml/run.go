package dml

import (
	"cmp"
	"context"
	"errors"
	"io"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/eval"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// run is one execution of a program.
type run struct {
	eval.Run
	valid txlog.LSN // the snapshot at which the program was found valid
	env   *Env
	// queue has what runs when the statement is complete. Statements that foreign keys run
	// share it.
	queue *queue
	own   queue // the one of a statement that no other has run
	// feed, if not nil, gives the parameters again and again: see Program.Feed.
	feed func() ([]types.Datum, error)
	// keyed has the partitions with foreign keys of their own, of tables that were written to.
	keyed map[*catalog.Table][]*catalog.Table
	// bounds has the conditions of the partitions that inPart was asked about.
	bounds map[*catalog.Table]*Expression
	// unidentified has the partitions that refuse an action for want of a replica identity.
	unidentified map[publishedAction][]*catalog.Table
	// needs are those of the program. They tell which tables the statement names, and which columns it assigns.
	needs privilege.Needs
	// permitted has the functions of stored expressions that the current role was found to have EXECUTE on.
	permitted calls
	// isAction is set for the statement of a foreign key, which PostgreSQL runs as the table's owner.
	isAction bool
}

// queue is what runs when a statement is complete, in order.
type queue struct {
	list    []func() error
	batches []*batch // that are open
}

func (q *queue) add(f func() error) { q.list = append(q.list, f) }

// complete runs what is queued, and what is queued meanwhile.
func (r *run) complete() error {
	q := r.queue
	for i := 0; i < len(q.list); i++ {
		if err := cmp.Or(q.list[i](), r.Alive()); err != nil {
			return err
		}
		q.list[i] = nil
	}
	return nil
}

// fed calls once, or with a feed for each parameters that it gives.
func (r *run) fed(once func() error) error {
	if r.feed == nil {
		return once()
	}
	for {
		params, err := r.feed()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		r.SetParams(params)
		if err := once(); err != nil {
			return err
		}
	}
}

// newRun starts a run whose expressions hold so many values.
func (e *Env) newRun(ctx context.Context, tx *mvcc.Txn, values types.Env, slots int, q *queue) *run {
	r := e.spare.take()
	r.env, r.queue, r.Owner = e, q, r
	r.Ctx, r.Tx, r.Session, r.Values, r.Slots = ctx, tx, &e.Context, values, make([]types.Datum, slots)
	return r
}

// spareRun saves a session's next statement its largest allocation.
type spareRun struct{ run *run }

// take gives an empty run.
func (s *spareRun) take() (r *run) {
	if r, s.run = s.run, nil; r == nil {
		r = new(run)
	}
	return r
}

// keep takes a run that nothing refers to any more.
func (s *spareRun) keep(r *run) { *r, s.run = run{}, r }

// runOf gives the run that a frame belongs to.
func runOf(f *eval.Frame) *run { return f.Owner.(*run) }
