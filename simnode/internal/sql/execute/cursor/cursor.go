package cursor

import (
	"context"
	"math"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Row is a row of a result.
type Row struct {
	Values types.Row
	// Keys are those of the stored rows that it was made of, for Source.Locate.
	Keys []txlog.Key
}

// Source is a query that can pause between two rows.
type Source interface {
	// Read passes rows to take until take returns false. It reports whether the query has ended.
	Read(ctx context.Context, take func(Row) (more bool, err error)) (ended bool, err error)
	// Rewind makes the next Read start again with the first row.
	Rewind()
	// Repeatable reports whether the same rows come after Rewind, without side effects.
	Repeatable() bool
	// Tables returns the tables that the query reads.
	Tables() []*catalog.Table
	// Locate returns the present key of the row of t that keys refer to, "" if there is none.
	// cursor is the name for messages.
	Locate(cursor string, t *catalog.Table, keys []txlog.Key) (txlog.Key, error)
	// Close ends the query and frees its snapshot.
	Close()
}

// recentBytes is how much of its latest rows a scrollable cursor keeps at first: many screens of
// them. To go back further, it runs its query again.
const recentBytes = 1 << 20

// Cursor is an open cursor. It belongs to the goroutine of its session. The caller sets the
// exported fields and calls Set.Add.
type Cursor struct {
	core.Cursor
	Columns []tree.OutputColumn
	// Source is nil once all rows that can still be fetched are kept.
	Source Source
	// Pinned says that a FOR loop reads the cursor. It can't be closed by name, and it outlasts
	// COMMIT and ROLLBACK in a procedure.
	Pinned bool

	set   *Set
	at    int64 // the present row from 1; 0 is before the first, read+1 behind the last
	read  int64 // rows that Source has given
	kept  []Row // the latest of them
	bytes int   // of kept
	room  int   // for kept, in bytes
	ended bool  // Source has no more rows

	running, failed bool
	saved           bool // saved is set if the cursor has outlasted its transaction
}

// Fill gives a cursor without a Source its rows.
func (c *Cursor) Fill(rows []types.Row) {
	for _, row := range rows {
		c.kept = append(c.kept, Row{Values: row})
	}
	c.read, c.ended = int64(len(rows)), true
}

// dropped is the number of rows before those that are kept.
func (c *Cursor) dropped() int64 { return c.read - int64(len(c.kept)) }

func (c *Cursor) onRow() bool { return c.at > 0 && c.at <= c.read }

// readTo runs the query up to row n or to its end. emit may be nil.
func (c *Cursor) readTo(ctx context.Context, n int64, emit func(types.Row) error) (err error) {
	if c.ended || n <= c.read {
		return nil
	}
	c.ended, err = c.Source.Read(ctx, func(row Row) (bool, error) {
		err := c.keep(row)
		if err == nil && emit != nil {
			err = emit(row.Values)
		}
		return c.read < n, err
	})
	return err
}

func (c *Cursor) keep(row Row) error {
	if c.read++; c.room == 0 {
		c.kept, c.bytes = c.kept[:0], 0
	}
	c.kept, c.bytes = append(c.kept, row), c.bytes+RowBytes(row.Values)
	for c.bytes > c.room && len(c.kept) > 1 {
		c.bytes -= RowBytes(c.kept[0].Values)
		c.kept[0], c.kept = Row{}, c.kept[1:]
	}
	if limit := c.set.limit(); c.bytes > limit {
		return sqlerr.New("53400", "the rows of cursor \"%s\" need more than the %d bytes that a session may hold back", c.Name, limit).
			WithHint("A cursor with NO SCROLL and WITHOUT HOLD keeps no rows.")
	}
	return nil
}

// recall makes sure that row n is kept or still to be read.
func (c *Cursor) recall(n int64) {
	if n > c.dropped() {
		return
	}
	c.Source.Rewind()
	c.read, c.kept, c.bytes, c.ended = 0, nil, 0, false
	// With twice the room each time, a walk backward over all rows starts again only a few times.
	c.room = 2 * min(c.room, c.set.limit()/2)
}

// enter begins work that runs the query; leave ends it.
func (c *Cursor) enter() error {
	if c.running || c.failed {
		return sqlerr.New("55000", "portal \"%s\" cannot be run", c.Name)
	}
	c.running = true
	return nil
}

func (c *Cursor) leave(err error) error {
	c.running, c.failed = false, err != nil
	return err
}

// detach reads all rows that can still be fetched, so that the cursor needs no transaction.
func (c *Cursor) detach(ctx context.Context) error {
	if c.Source == nil {
		return nil
	}
	if err := c.enter(); err != nil {
		return err
	}
	if c.Scroll {
		c.recall(1)
	}
	c.room = math.MaxInt
	err := c.readTo(ctx, ast.FetchAll, nil)
	c.Source.Close()
	c.Source = nil
	return c.leave(err)
}

// Close ends the cursor. More calls do nothing.
func (c *Cursor) Close() {
	if c.set.open[c.Name] == c {
		delete(c.set.open, c.Name)
	}
	if c.Source != nil {
		c.Source.Close()
	}
	c.Source, c.kept, c.failed = nil, nil, true
}

// Current is WHERE CURRENT OF: it returns the key of the row of t that the cursor is on, or "" if
// that row is gone.
func (c *Cursor) Current(t *catalog.Table) (txlog.Key, error) {
	switch {
	case c.saved:
		return "", sqlerr.New("24000", "cursor \"%s\" is held from a previous transaction", c.Name)
	case c.Source == nil:
		return "", sqlerr.New("24000", "cursor \"%s\" is not a SELECT query", c.Name)
	case c.onRow() && !c.running && !c.failed:
		return c.Source.Locate(c.Name, t, c.kept[c.at-c.dropped()-1].Keys)
	}
	if _, err := c.Source.Locate(c.Name, t, nil); err != nil {
		return "", err
	}
	return "", sqlerr.New("24000", "cursor \"%s\" is not positioned on a row", c.Name)
}

// RowBytes estimates what a row takes in memory.
func RowBytes(row types.Row) int {
	return memory.SliceBytes + int(memory.Row(row))
}
