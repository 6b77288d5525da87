package exchange

import (
	"context"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/wire/prepared"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// Batch is a list of statements that are sent in one flush. Outside a transaction they run in
// one implicit transaction. The zero value is ready for Load.
type Batch struct {
	// Args holds the arguments of the statement that represents the batch; see classify.
	Args []any

	source *pgx.Batch
	items  []item
	// current is the index of the item whose result is being read. Earlier items are complete.
	current int
	buffer  RowBuffer
	// formats is the backing array of the items' wire formats.
	formats []int16
	// classes caches the classification of recent texts. Reset keeps it.
	classes map[string]stmtclass.Info

	// traceCtx is the context of the open trace. It is nil without a pgx.BatchTracer.
	traceCtx context.Context
	// tracedItems is the number of items whose result has been reported to the tracer.
	tracedItems int
	readStart   time.Time
}

// item is one statement of a batch.
type item struct {
	sql  string
	args []any
	info stmtclass.Info
	// entry is nil if the statement is sent without a description.
	entry *prepared.Entry

	values [][]byte
	// params and columns are the wire formats of the arguments and of the result.
	params, columns []int16

	result ItemResult
	// err is the server's error, which is kept for the tracer.
	err error
}

// ItemResult is the result of one statement of a batch, as far as it has been read.
type ItemResult struct {
	Fields []pgconn.FieldDescription
	// Rows holds the rows that were read ahead.
	Rows [][][]byte
	Tag  pgconn.CommandTag
	// Complete is set if the statement has ended without an error.
	Complete bool
}

// Load fills the batch with queued, which are statements of source, and makes it the task of
// r. It modifies neither source nor queued.
func (b *Batch) Load(r *Request, source *pgx.Batch, queued []*pgx.QueuedQuery) {
	b.Reset()
	b.source = source
	for _, q := range queued {
		b.items = append(b.items, item{sql: q.SQL, args: q.Arguments})
	}
	r.Task = b
	b.classify(r)
}

// Source returns the caller's batch.
func (b *Batch) Source() *pgx.Batch { return b.source }

// Len returns the number of statements.
func (b *Batch) Len() int { return len(b.items) }

// SQL returns the text of statement i.
func (b *Batch) SQL(i int) string { return b.items[i].sql }

// Reset discards the statements and their results.
func (b *Batch) Reset() {
	if b.source == nil {
		return
	}
	clear(b.items)
	b.Args, b.source, b.items, b.current = nil, nil, b.items[:0], 0
	b.buffer.Reset()
}

// classify sets r.SQL and r.Info to describe the batch as a whole. A batch of plain DML is
// represented by its first write, or else its first read. Any other batch is represented by
// all its texts.
func (b *Batch) classify(r *Request) {
	all := stmtclass.Info{Class: stmtclass.Write, Why: stmtclass.WhySeveral, DML: true}
	representative := &b.items[0]
	for i := range b.items {
		it := &b.items[i]
		if i > 0 && it.sql == b.items[i-1].sql {
			it.info = b.items[i-1].info
		} else {
			it.info = b.classOf(it.sql)
		}
		if representative.info.Class != stmtclass.Write && it.info.Class == stmtclass.Write {
			representative = it
		}
		all.Commands += it.info.Commands
		all.Dirt |= it.info.Dirt
		all.Calls |= it.info.Calls
		all.NeedsPrimary, all.ServerLocal = all.NeedsPrimary || it.info.NeedsPrimary, all.ServerLocal || it.info.ServerLocal
		all.Configures, all.ConfiguresAny = all.Configures || it.info.Configures, all.ConfiguresAny || it.info.ConfiguresAny
		all.DML, all.Schema, all.Truncates = all.DML && it.info.DML, all.Schema || it.info.Schema, all.Truncates || it.info.Truncates
		all.Changes, all.SetsReadOnly = all.Changes || it.info.Changes, all.SetsReadOnly || it.info.SetsReadOnly
		// After the end of a transaction, a procedure or a utility command may commit by itself.
		all.Commits = all.Commits || it.info.Commits || all.EndsTx && it.info.Class == stmtclass.Write && !it.info.DML
		all.ControlsTx, all.EndsTx = all.ControlsTx || it.info.ControlsTx, all.EndsTx || it.info.EndsTx
		all.CommitsEarly, all.Releases = all.CommitsEarly || it.info.CommitsEarly, all.Releases || it.info.Releases
		all.Utility = all.Utility || it.info.Utility
		all.Copy, all.CopyIn = all.Copy || it.info.Copy, all.CopyIn || it.info.CopyIn
	}
	b.Args = representative.args
	if len(b.items) == 1 || all.DML && all.Dirt&stmtclass.Always == 0 {
		r.SQL, r.Info = representative.sql, representative.info
		r.Info.Dirt, r.Info.Changes, r.Info.SetsReadOnly = all.Dirt, all.Changes, all.SetsReadOnly
		r.Info.Calls, r.Info.NeedsPrimary, r.Info.ServerLocal = all.Calls, all.NeedsPrimary, all.ServerLocal
		// The text of one statement doesn't show what the others set.
		r.Info.Configures, r.Info.ConfiguresAny = all.Configures, all.ConfiguresAny || all.Configures && len(b.items) > 1
		return
	}
	texts := make([]string, len(b.items))
	for i := range b.items {
		texts[i] = b.items[i].sql
	}
	r.SQL, r.Info = strings.Join(texts, "\n;"), all
}

// classOf caches stmtclass.Classify, which costs more than sending a short statement. The
// connection's cache can't be used, because the class decides which connection is taken.
func (b *Batch) classOf(sql string) stmtclass.Info {
	const maxTexts, maxTextBytes = 256, 4096
	info, known := b.classes[sql]
	if known {
		return info
	}
	if b.classes == nil || len(b.classes) == maxTexts {
		b.classes = map[string]stmtclass.Info{}
	}
	info = stmtclass.Classify(sql)
	if len(sql) <= maxTextBytes {
		b.classes[sql] = info
	}
	return info
}

// commitsInside is CommitsInside for the statements up to and including the failed one.
func (b *Batch) commitsInside(x *Exchange) bool {
	for i := range b.items[:min(b.current+1, len(b.items))] {
		info := &b.items[i].info
		endedTx := (info.EndsTx || info.Control == stmtclass.ControlPrepared || x.commitsEarly(info)) && i < b.current
		runsOwnTxs := !x.Tx.Open() && (info.Procedural || info.InSteps)
		if endedTx || runsOwnTxs {
			return true
		}
	}
	return false
}

// reachedCommit reports whether only a commit was left of the statements that the server has
// begun: all have completed, or the current one is the batch's own COMMIT.
func (b *Batch) reachedCommit() bool {
	return b.current == len(b.items) || b.items[b.current].info.Commits
}

func (b *Batch) dropStatements(conn *ServerConn) {
	for i := range b.items {
		conn.Stmts.Drop(b.items[i].sql)
	}
}
