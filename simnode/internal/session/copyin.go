package session

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/ast"
	"github.com/anywriter/anywriter/simnode/internal/catalog"
	"github.com/anywriter/anywriter/simnode/internal/copydata"
	"github.com/anywriter/anywriter/simnode/internal/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/txblock"
	"github.com/anywriter/anywriter/simnode/internal/types"
)

// copyIn is one COPY FROM. It goes through an INSERT, so that a row passes everything
// that stands before a table.
type copyIn struct {
	session *Session
	node    *ast.Copy
	options *copydata.Options
	table   *catalog.Table
	columns []int
	reader  *copydata.Reader
	values  types.Env
	params  []types.Datum // of the present row
}

// feeder is a program that takes its rows from outside.
type feeder interface {
	Feed(ctx context.Context, env *Env, tx *mvcc.Txn, next func() ([]types.Datum, error)) (string, error)
}

func (s *Session) copyFrom(ctx context.Context, c *copyIn, out Output) (string, error) {
	if err := c.target(); err != nil {
		return "", err
	}
	stmts, err := s.cfg.Engine.Parse(c.insert())
	if err != nil {
		return "", err
	}
	p := &prepared{stmt: &stmts[0]}
	for _, i := range c.columns {
		p.given = append(p.given, c.table.Columns[i].Type)
	}
	if err := s.compile(ctx, p); err != nil {
		return "", err
	}
	txn, err := s.ready(ctx, p)
	if err != nil {
		return "", err
	}
	program, ok := p.program.(feeder)
	if !ok {
		return "", sqlerr.Unsupported("COPY to this relation")
	}
	c.values = s.env.Meaning(txn).Values
	if err := s.settle(ctx); err != nil {
		return "", err
	}
	receive, err := out.CopyIn(c.options.Format == copydata.Binary, len(c.columns))
	if err != nil {
		return "", err
	}
	var names []string
	for _, i := range c.columns {
		names = append(names, c.table.Columns[i].Name)
	}
	c.params = make([]types.Datum, len(names))
	c.reader = copydata.NewReader(func() ([]byte, error) { return receive(ctx) }, c.options, names)
	rows := &copyAhead{in: c}
	defer rows.wait()
	tag, err := program.Feed(ctx, &s.env, txn, rows.next)
	if err != nil {
		return "", c.located(err)
	}
	if s.block == txblock.Open {
		return fmt.Sprintf("COPY %d", rowsOf(tag)), s.settle(ctx)
	}
	s.owed = max(s.owed, s.lastSeen())
	return fmt.Sprintf("COPY %d", rowsOf(tag)), nil
}

// target is nil if rows can be copied to the relation.
func (c *copyIn) target() error {
	t := c.table
	switch {
	case c.session.tx.readOnly:
		return sqlerr.New("25006", "cannot execute COPY FROM in a read-only transaction")
	case t.System():
		return sqlerr.New("42501", "permission denied: \"%s\" is a system catalog", t.Name)
	case t.Kind() == catalog.KindView:
		return sqlerr.New("42809", "cannot copy to view \"%s\"", t.Name).
			WithHint("To enable copying to a view, provide an INSTEAD OF INSERT trigger.")
	case t.Kind() == catalog.KindMaterialized:
		return sqlerr.New("42809", "cannot copy to materialized view \"%s\"", t.Name)
	}
	return nil
}

// insert writes the INSERT that takes the rows.
func (c *copyIn) insert() string {
	into := "INSERT INTO " + qualified(c.table)
	if len(c.columns) == 0 {
		return into + " DEFAULT VALUES"
	}
	var params []string
	overriding := ""
	for i, column := range c.columns {
		params = append(params, fmt.Sprintf("$%d", i+1))
		if c.table.Columns[column].Identity != 0 {
			overriding = " OVERRIDING SYSTEM VALUE"
		}
	}
	list := columnList(c.table, c.columns)
	into += " (" + list + ")" + overriding
	values := " VALUES (" + strings.Join(params, ", ") + ")"
	if c.node.Where == "" {
		return into + values
	}
	return into + " SELECT * FROM (" + values + ") AS " + catalog.QuoteIdentifier(c.table.Name) + " (" + list + ") WHERE " + c.node.Where
}

// next gives the values of the next row.
func (c *copyIn) next() ([]types.Datum, error) {
	fields, err := c.reader.Next()
	if err != nil {
		return nil, err
	}
	out := c.params[:len(fields)]
	for i := range fields {
		f, column := &fields[i], &c.table.Columns[c.columns[i]]
		c.reader.Column, c.reader.Value = column.Name, nil
		if f.Null {
			out[i] = nil
			continue
		}
		c.reader.Value = &f.Value
		if c.options.Format == copydata.Binary {
			out[i], err = types.DecodeBinaryIn(column.Type, []byte(f.Value), c.values)
		} else {
			out[i], err = types.ParseTextIn(column.Type, column.TypMod, f.Value, c.values)
		}
		if err != nil {
			return nil, err
		}
	}
	c.reader.Column, c.reader.Value = "", nil
	return out, nil
}

// located adds the line to an error.
func (c *copyIn) located(err error) error {
	var e *sqlerr.Error
	if !errors.As(err, &e) || e.Severity == "FATAL" {
		return err
	}
	if e.Code == "23505" {
		c.reader.Hide()
	}
	copied := *e
	copied.Where = strings.TrimPrefix(e.Where+"\n"+c.reader.Context(c.table.Name), "\n")
	copied.Position = 0
	return &copied
}
