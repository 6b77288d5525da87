package routine

import (
	"context"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/syntax/plpgsql"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Call runs a procedure and returns its parameters for output. arguments runs the program of CALL,
// which only computes the arguments: the procedure starts after it, so that no statement is
// under way if it ends the transaction.
func Call(ctx context.Context, env *dml.Env, tx *mvcc.Txn, arguments func() error) (types.Row, error) {
	r, ok := env.Triggers.(*runner)
	if !ok {
		return nil, sqlerr.Unsupported("CALL here")
	}
	err := arguments()
	a := r.pending
	if r.pending = nil; err != nil || a == nil {
		return nil, err
	}
	defer env.Enter(ctx, tx)()
	d, err := a.run()
	if record, ok := d.(*types.Record); ok {
		return record.Values, err
	}
	return make(types.Row, len(a.call.Fields)), err
}

// Ended reports whether a DO block has ended the transaction in which it began.
func Ended(env *dml.Env, tx *mvcc.Txn) bool {
	r, ok := env.Triggers.(*runner)
	return ok && slices.Contains(r.ended, tx)
}

// atomic reports whether the activation forbids ending the transaction. See the PostgreSQL
// manual, "Transaction Management".
func (a *activation) atomic() bool {
	f := a.fn
	return f.Kind != 'p' && a.began == nil || f.body == nil || f.Definer || len(f.Settings) > 0 || a.dynamics > 0
}

func (a *activation) mayEndTransaction() bool {
	return a.env.Host != nil && !a.env.Host.InBlock() && !slices.ContainsFunc(a.stack, (*activation).atomic)
}

// endTransaction is COMMIT and ROLLBACK. All running routines move to the next transaction.
func (a *activation) endTransaction(s *plpgsql.Transaction) error {
	host, commit := a.env.Host, s.Name == "COMMIT"
	if host == nil {
		return sqlerr.Unsupported(s.Name + " in a procedure")
	}
	if !a.mayEndTransaction() {
		return sqlerr.New("2D000", "invalid transaction termination")
	}
	if slices.ContainsFunc(a.stack, func(b *activation) bool { return b.guards > 0 }) {
		return sqlerr.New("2D000", "cannot %s while a subtransaction is active", map[bool]string{true: "commit", false: "roll back"}[commit])
	}
	if err := a.env.Open.SavePinned(a.ctx); err != nil {
		return err
	}
	for _, b := range slices.Backward(a.stack) {
		if b.began == b.tx {
			a.ended = append(a.ended, b.tx)
		}
		b.tx.Visibility.Leave(b.view)
		b.tx = nil
	}
	tx, err := host.Restart(a.ctx, commit, s.Chain)
	if err != nil {
		return err
	}
	a.env.Catalog = tx
	a.env.Memory.Ended()
	for _, b := range a.stack {
		b.tx, b.view = tx, tx.Visibility.Enter(false)
	}
	return nil
}
