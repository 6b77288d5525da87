package routine

import (
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/cursor"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/syntax/plpgsql"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// openQuery opens a cursor. A statement that can't pause runs to its end at once.
func (a *activation) openQuery(name string, src plpgsql.Source, scroll plpgsql.Scroll) (*cursor.Cursor, error) {
	var c *cursor.Cursor
	err := a.each(src, func(s *statement, params []types.Datum) error {
		if s.several {
			return nil
		}
		c = &cursor.Cursor{Name: name, Text: s.text, Made: a.env.StmtTime, Scroll: scroll.Yes}
		query := s.pausable()
		if query == nil {
			return a.fill(c, s, params)
		}
		if scroll.Yes && query.Traits().Locks {
			return sqlerr.New("0A000", "DECLARE SCROLL CURSOR ... FOR UPDATE is not supported").
				WithDetail("Scrollable cursors must be READ ONLY.")
		}
		if err := a.mayRun(s); err != nil {
			return err
		}
		c.Scroll = scroll.Yes || !scroll.No && query.Traits().Backward
		return s.inside(query.Open(a.ctx, a.env, a.tx, params, c))
	})
	if err == nil && c == nil {
		err = sqlerr.New("42P11", "cannot open multi-query plan as cursor")
	}
	return c, err
}

func (a *activation) fill(c *cursor.Cursor, s *statement, params []types.Datum) error {
	var out outcome
	if s.program == nil || s.program.Columns() != nil {
		if err := a.collect(s, params, 0, &out); err != nil {
			return err
		}
	}
	if out.columns == nil {
		return sqlerr.New("42P11", "cannot open %s query as cursor", commandName(s.node))
	}
	c.Columns = out.columns
	c.Fill(out.rows)
	a.env.Open.Add(c)
	return nil
}

// openVariable opens the cursor of a variable, which gets a name if it is NULL.
func (a *activation) openVariable(s plpgsql.Open) (*cursor.Cursor, error) {
	name, named, err := a.cursorName(s.Cursor)
	switch {
	case err != nil:
		return nil, err
	case name == "":
		name = a.env.Open.NewName()
	case a.env.Open.Get(name) != nil:
		return nil, sqlerr.New("42P03", "cursor \"%s\" already in use", name)
	}
	if bound := s.Cursor.Cursor; bound != nil {
		s.Source, s.Scroll = plpgsql.Source{Query: bound.Query}, bound.Scroll
		if err := a.bindArguments(bound, s.Args); err != nil {
			return nil, err
		}
	}
	c, err := a.openQuery(name, s.Source, s.Scroll)
	if err == nil && !named {
		a.vars[s.Cursor.Index] = types.CursorName(name)
	}
	return c, err
}

func (a *activation) bindArguments(c *plpgsql.Cursor, args *plpgsql.Expr) error {
	if args == nil {
		return nil
	}
	out, err := a.query(plpgsql.Source{Query: args}, 1)
	if err != nil {
		return err
	}
	for i, p := range c.Args {
		var d types.Datum
		if len(out.rows) > 0 {
			d = out.rows[0][i]
		}
		if err := a.store(p.Index, d, out.columns[i].Type); err != nil {
			return err
		}
	}
	return nil
}

func (a *activation) open(s *plpgsql.Open) error {
	c, err := a.openVariable(*s)
	if err == nil {
		a.tx.OnRollback(c.Close)
	}
	return err
}

// cursorName returns the value of a cursor variable; ok is false for NULL.
func (a *activation) cursorName(v *plpgsql.Variable) (name string, ok bool, err error) {
	if a.fn.variables[v.Index].typ != types.Refcursor {
		return "", false, sqlerr.New("42804", "variable \"%s\" must be of type cursor or refcursor", v.Name)
	}
	value, ok := a.vars[v.Index].(types.CursorName)
	return string(value), ok, nil
}

// opened finds the cursor that a variable names.
func (a *activation) opened(v *plpgsql.Variable) (*cursor.Cursor, error) {
	name, ok, err := a.cursorName(v)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, sqlerr.New("22004", "cursor variable \"%s\" is null", v.Name)
	}
	return a.env.Open.Find(name)
}

func (a *activation) closeCursor(s *plpgsql.Close) error {
	c, err := a.opened(s.Cursor)
	if err != nil {
		return err
	}
	return a.env.Open.Close(c.Name)
}

// directions are those of FETCH and MOVE, each with the count that it has by itself.
var directions = map[string]ast.Fetch{
	"next":     {From: ast.FetchForward, Count: 1},
	"forward":  {From: ast.FetchForward, Count: 1},
	"prior":    {From: ast.FetchBackward, Count: 1},
	"backward": {From: ast.FetchBackward, Count: 1},
	"first":    {From: ast.FetchAbsolute, Count: 1},
	"last":     {From: ast.FetchAbsolute, Count: -1},
	"absolute": {From: ast.FetchAbsolute},
	"relative": {From: ast.FetchRelative},
}

func (a *activation) fetch(s *plpgsql.Fetch) error {
	c, err := a.opened(s.Cursor)
	if err != nil {
		return err
	}
	f := directions[s.Direction]
	if f.Move = s.Move; s.All {
		f.Count = ast.FetchAll
	}
	if s.Count != nil {
		d, err := a.integer(s.Count)
		if err != nil {
			return err
		}
		if d == nil {
			return sqlerr.New("22004", "relative or absolute cursor position is null")
		}
		f.Count = int64(d.(int32))
	}
	var row types.Row
	if a.rowCount, err = c.Fetch(a.ctx, f, func(r types.Row) error { row = r; return nil }); err != nil {
		return err
	}
	if a.setFound(a.rowCount > 0); s.Move {
		return nil
	}
	return a.into(s.Into, c.Columns, row)
}
