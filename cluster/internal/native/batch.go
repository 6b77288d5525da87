package native

import (
	"cmp"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/exchange"
)

var (
	errBatchClosed = errors.New("anywriter: the batch is closed")
	errNoResult    = errors.New("anywriter: no more results in batch")
)

// Batch implements pgx.BatchResults.
type Batch struct {
	pgx.BatchResults // is fallbackBatch

	reader *Reader // reader is nil once closed.
	queued []*pgx.QueuedQuery
	next   int
	sent   Sent
	cursor cursor
	err    error
}

// Sent is a batch after its last attempt.
type Sent struct {
	// Exchange is nil if there was nothing to send.
	Exchange *exchange.Exchange
	// Tx is the transaction of pgx.Batch.BeginTx, or nil. Its BEGIN is the first queued
	// statement, and isn't part of the exchange's batch.
	Tx pgx.Tx
	// ResolvedTag is the tag of statements whose commit the fence confirmed after a lost response.
	ResolvedTag pgconn.CommandTag
}

// Batch opens the results of a batch.
func (d *Reader) Batch(queued []*pgx.QueuedQuery, sent Sent) *Batch {
	d.batch = &Batch{BatchResults: fallbackBatch, reader: d, queued: queued, sent: sent}
	return d.batch
}

// Tx returns the transaction that the batch has begun, or nil.
func (b *Batch) Tx() pgx.Tx { return b.sent.Tx }

// advance moves the cursor to the next statement.
func (b *Batch) advance() error {
	if b.reader == nil {
		return cmp.Or(b.err, errBatchClosed)
	}
	if open := b.reader.rows; open != nil {
		open.Close()
	}
	if b.err != nil || b.next == len(b.queued) {
		return cmp.Or(b.err, errNoResult)
	}
	i := b.next
	b.next++
	b.cursor = cursor{host: b.reader.Host, x: b.sent.Exchange, last: b.next == len(b.queued)}
	if b.sent.Tx != nil {
		i--
	}
	if i < 0 {
		b.cursor.result, b.cursor.last = &exchange.ItemResult{Tag: pgconn.NewCommandTag("BEGIN"), Complete: true}, false
		return nil
	}
	b.cursor.batch = b.sent.Exchange.Task.(*exchange.Batch)
	b.cursor.index, b.cursor.result = i, b.cursor.batch.Result(i)
	return nil
}

// Exec returns the command tag of the next statement.
func (b *Batch) Exec() (pgconn.CommandTag, error) {
	if err := b.advance(); err != nil {
		return pgconn.CommandTag{}, err
	}
	b.err = b.cursor.end()
	if b.cursor.trace(b.err); b.err != nil {
		return pgconn.CommandTag{}, b.err
	}
	if !b.cursor.result.Complete {
		return b.sent.ResolvedTag, nil
	}
	return b.cursor.Tag(), nil
}

// Query returns the rows of the next statement.
func (b *Batch) Query() (pgx.Rows, error) {
	if err := b.advance(); err != nil {
		return FailedRows(err), err
	}
	if c := &b.cursor; !c.result.Complete && !c.live() && len(c.result.Rows) == 0 {
		b.err = c.Close()
		return FailedRows(b.err), b.err
	}
	return b.reader.Rows(&b.cursor, b.conn()), nil
}

// QueryRow returns the first row of the next statement.
func (b *Batch) QueryRow() pgx.Row {
	if err := b.advance(); err != nil {
		return FailedRow(err)
	}
	return b.reader.Row(&b.cursor, b.conn())
}

func (b *Batch) conn() *pgx.Conn {
	if b.sent.Exchange == nil {
		return nil
	}
	return b.sent.Exchange.Conn.Pgx
}

// Close calls the callbacks of the unread statements, up to the first error, and ends the
// batch. It may be called more than once.
func (b *Batch) Close() (err error) {
	defer func() { err = b.end() }() // also if a callback panics
	for b.reader != nil && b.err == nil && b.next < len(b.queued) {
		at := b.next
		if fn := b.queued[at].Fn; fn != nil {
			failure := fn(b)
			b.err = cmp.Or(failure, b.err)
		}
		if b.next == at {
			_, _ = b.Exec() // b.err keeps it
		}
	}
	return nil
}

func (b *Batch) end() error {
	d := b.reader
	if d == nil {
		return b.err
	}
	defer d.Host.Closed()
	if first := b.err; d.rows != nil {
		d.rows.Close()
		b.err = cmp.Or(first, b.err)
	}
	b.reader, d.batch = nil, nil
	if b.sent.Exchange != nil {
		b.err = join(b.err, d.Host.Finish())
		d.Host.Ended(b.err)
	}
	return b.err
}

// cursor is the Source of one statement of a batch: the rows that were read ahead, and then
// those from the server.
type cursor struct {
	host   Host
	x      *exchange.Exchange
	batch  *exchange.Batch
	index  int // index is the position in batch.
	result *exchange.ItemResult
	row    [][]byte
	last   bool
}

// live reports whether the server is still sending the result.
func (c *cursor) live() bool { return !c.result.Complete && !c.x.Done() }

// trace tells the tracer that the result has been read.
func (c *cursor) trace(err error) {
	if c.batch != nil {
		c.batch.TraceItem(c.x, c.index, err)
	}
}

// Fields implements Source.
func (c *cursor) Fields() []pgconn.FieldDescription { return c.result.Fields }

// Values implements Source.
func (c *cursor) Values() [][]byte { return c.row }

// Tag implements Source.
func (c *cursor) Tag() pgconn.CommandTag { return c.result.Tag }

// Next implements Source.
func (c *cursor) Next() bool {
	switch {
	case len(c.result.Rows) > 0:
		c.row, c.result.Rows = c.result.Rows[0], c.result.Rows[1:]
	case c.live() && c.x.NextRow():
		c.row = c.x.Values()
	default:
		return false
	}
	return true
}

// Close implements Source.
func (c *cursor) Close() error {
	if err := c.end(); err != nil || c.result.Complete {
		return err
	}
	return c.host.RowsLost()
}

// end skips the rest of the result and returns its error. The last result also has the error
// of the commit: sqlc's code ignores that of Close, and conflicts between nodes come there.
func (c *cursor) end() error {
	if c.live() && !c.batch.Advance(c.x) {
		_ = c.host.Finish() // the statement that has failed reports it
	}
	if c.result.Complete && !c.last {
		return nil
	}
	return c.host.Finish()
}
