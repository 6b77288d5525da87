package cursor

import (
	"context"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func errForwardOnly() error {
	return sqlerr.New("55000", "cursor can only scan forward").
		WithHint("Declare it with SCROLL option to enable backward scan.")
}

// Fetch is FETCH and MOVE. It passes the rows of FETCH to emit, which may keep them, and returns
// the count of the command tag. After an error the cursor can only be closed.
func (c *Cursor) Fetch(ctx context.Context, f ast.Fetch, emit func(types.Row) error) (int64, error) {
	if err := c.enter(); err != nil {
		return 0, err
	}
	if f.Move {
		emit = nil
	}
	n, err := c.fetch(ctx, f, emit)
	return n, c.leave(err)
}

func (c *Cursor) fetch(ctx context.Context, f ast.Fetch, emit func(types.Row) error) (int64, error) {
	n := f.Count
	if f.From == ast.FetchBackward {
		n = -n
	}
	switch {
	case f.From == ast.FetchAbsolute:
		return c.absolute(ctx, n, emit)
	case f.From == ast.FetchRelative && n != 0:
		return c.relative(ctx, n, emit)
	case n > 0:
		return c.ahead(ctx, n, emit)
	case n < 0:
		return c.back(ctx, -n, emit)
	case !c.onRow():
		return 0, nil
	case f.Move:
		return 1, nil
	case !c.Scroll: // in PostgreSQL, FETCH 0 is a step back and one ahead
		return 0, errForwardOnly()
	}
	return 1, c.visit(ctx, c.at, emit)
}

// visit moves to a row that was read before.
func (c *Cursor) visit(ctx context.Context, n int64, emit func(types.Row) error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	c.recall(n)
	if err := c.readTo(ctx, n, nil); err != nil {
		return err
	}
	if n > c.read {
		return sqlerr.New("55000", "the rows of cursor \"%s\" have changed", c.Name)
	}
	if c.at = n; emit == nil {
		return nil
	}
	return emit(c.kept[n-c.dropped()-1].Values)
}

func (c *Cursor) ahead(ctx context.Context, n int64, emit func(types.Row) error) (int64, error) {
	from := min(c.at, c.read)
	to := from + min(n, ast.FetchAll-from)
	if emit == nil && from < c.read {
		c.at = min(to, c.read) - 1
	}
	for c.at < min(to, c.read) {
		if err := c.visit(ctx, c.at+1, emit); err != nil {
			return 0, err
		}
	}
	err := c.readTo(ctx, to, emit)
	c.at = min(to, c.read+1)
	return min(to, c.read) - from, err
}

func (c *Cursor) back(ctx context.Context, n int64, emit func(types.Row) error) (int64, error) {
	if !c.Scroll {
		return 0, errForwardOnly()
	}
	to := max(c.at-n, 0)
	passed := max(c.at-max(to, 1), 0)
	if emit == nil {
		c.at = to + 1
	}
	for c.at > max(to, 1) {
		if err := c.visit(ctx, c.at-1, emit); err != nil {
			return 0, err
		}
	}
	c.at = to
	return passed, nil
}

func (c *Cursor) absolute(ctx context.Context, n int64, emit func(types.Row) error) (int64, error) {
	switch {
	case n < 0:
		if _, err := c.ahead(ctx, ast.FetchAll, nil); err != nil {
			return 0, err
		}
		return c.relative(ctx, n, emit)
	case n > c.at:
		return c.relative(ctx, n-c.at, emit)
	case !c.Scroll && c.at > 0:
		return 0, errForwardOnly()
	case n == 0 || n > c.read:
		c.at = n
		return 0, nil
	}
	return 1, c.visit(ctx, n, emit)
}

// relative goes to the row at a distance.
func (c *Cursor) relative(ctx context.Context, n int64, emit func(types.Row) error) (int64, error) {
	step := c.ahead
	if n < 0 {
		step, n = c.back, -n
	}
	if n > 1 {
		if _, err := step(ctx, n-1, nil); err != nil {
			return 0, err
		}
	}
	return step(ctx, 1, emit)
}
