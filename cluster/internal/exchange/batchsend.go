package exchange

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/cluster/internal/wire/bundle"
	"github.com/anywriter/anywriter/cluster/internal/wire/prepared"
)

func (b *Batch) send(ctx context.Context, x *Exchange) error {
	b.current = 0
	if t := x.Conn.tracer.Batch; t != nil {
		ctx = t.TraceBatchStart(ctx, x.Conn.Pgx, pgx.TraceBatchStartData{Batch: b.source})
		b.traceCtx, b.readStart = ctx, time.Now()
	}
	if err := b.rewrite(ctx, x); err != nil {
		return err
	}
	x.applyClass(x.Info)
	if x.Info.CopyIn {
		return ErrCopyIn
	}
	if err := x.checkServer(ctx); err != nil {
		return err
	}
	for {
		if err := b.describe(ctx, x); err != nil {
			return err
		}
		err := b.encode(x.Conn)
		if err == nil {
			break
		}
		b.dropStatements(x.Conn) // the types may have changed since they were described
		if _, panicked := err.(*EncodePanic); panicked || !x.MayReplan() {
			return err
		}
	}
	x.markSent()
	err := x.sendBundled(ctx, func(to *bundle.Bundle) { b.addToBundle(x, to) })
	b.buffer.Reset()
	if err != nil {
		b.recordError(x, err)
		return err
	}
	b.items[0].result.Fields = b.buffer.Fields(x.Fields())
	return nil
}

// rewrite applies query rewriters, and replaces the names of prepared statements.
func (b *Batch) rewrite(ctx context.Context, x *Exchange) error {
	changed := false
	for i := range b.items {
		it := &b.items[i]
		it.result = ItemResult{}
		if len(it.args) > 0 {
			if r, ok := it.args[0].(pgx.QueryRewriter); ok {
				sql, args, err := r.RewriteQuery(ctx, x.Conn.Pgx, it.sql, it.args[1:])
				if err != nil {
					return fmt.Errorf("rewrite statement %d of the batch: %w", i+1, err)
				}
				it.sql, it.args, changed = sql, args, true
			}
		}
		if x.Conn.Stmts.Get(it.sql) != nil {
			continue
		}
		if sql, ok := x.Conn.preparedSQL(it.sql); ok {
			it.sql, changed = sql, true
		}
	}
	if changed {
		b.classify(&x.Request)
	}
	return nil
}

// describe finds the descriptions of the statements that need one.
func (b *Batch) describe(ctx context.Context, x *Exchange) error {
	x.Result.Cached = false
	if x.Mode == pgx.QueryExecModeExec || x.Mode == pgx.QueryExecModeSimpleProtocol {
		return nil
	}
	var missing []*item
	for i := range b.items {
		it := &b.items[i]
		it.entry = nil
		if len(it.args) == 0 && !it.info.DML {
			continue
		}
		if x.cachesDescriptions() {
			it.entry = x.Conn.Stmts.Get(it.sql)
		}
		if it.entry == nil {
			missing = append(missing, it)
		} else {
			x.Result.Cached = !x.Info.ControlsTx // a batch that has failed inside its own transaction can't be retried
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return x.describeItems(ctx, missing)
}

// describeItems describes any number of texts in two round trips. The first round trip shows
// whether the server session keeps prepared statements. Only the first deallocates statements,
// so those that the batch evicts from the cache still exist when the batch runs.
func (x *Exchange) describeItems(ctx context.Context, items []*item) error {
	first := items[max(0, slices.IndexFunc(items, func(it *item) bool { return it.info.DML }))]
	entry, err := x.describeOther(ctx, first.sql, x.Mode)
	if err != nil {
		return err
	}
	found := map[string]*prepared.Entry{first.sql: entry}
	var rest []string
	for _, it := range items {
		if _, seen := found[it.sql]; !seen {
			found[it.sql], rest = nil, append(rest, it.sql)
		}
	}
	entries, err := x.Conn.Preparer.DescribeMore(ctx, rest, entry.Desc.Name != "")
	if err != nil {
		return err
	}
	for _, e := range entries {
		found[e.Desc.SQL] = e
		if x.cachesDescriptions() {
			x.Conn.Stmts.Put(e.Desc.SQL, e)
		}
	}
	for _, it := range items {
		it.entry = found[it.sql]
	}
	return nil
}

// encode encodes the arguments of all statements, before anything is sent.
func (b *Batch) encode(conn *ServerConn) (err error) {
	b.buffer.Reset()
	b.formats = b.formats[:0]
	for i := range b.items {
		it := &b.items[i]
		if it.entry == nil {
			err = conn.encode(nil, it.args)
		} else {
			err = conn.encode(it.entry.Desc, it.args)
		}
		if _, panicked := err.(*EncodePanic); panicked {
			return err
		}
		if err != nil {
			return fmt.Errorf("statement %d of the batch: %w", i+1, err)
		}
		it.values, it.params = b.buffer.copyValues(conn.encoder.ParamValues), appendCopy(&b.formats, conn.encoder.ParamFormats)
		if it.info.DML {
			it.columns = appendCopy(&b.formats, conn.encoder.ResultFormats)
		}
	}
	return nil
}

func (b *Batch) addToBundle(x *Exchange, to *bundle.Bundle) {
	for i := range b.items {
		switch it := &b.items[i]; {
		case it.entry == nil:
			to.Params(it.sql, it.values, nil, it.params, nil)
		case it.entry.Desc.Name == "" || x.Conn.Preparer.Pooled():
			to.Params(it.sql, it.values, it.entry.Desc.ParamOIDs, it.params, it.columns)
		default:
			x.Result.Named = true
			to.Statement(it.entry.Desc, it.values, it.params, it.columns)
		}
	}
}
