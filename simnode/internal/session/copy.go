package session

import (
	"context"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/ast"
	"github.com/anywriter/anywriter/simnode/internal/catalog"
	"github.com/anywriter/anywriter/simnode/internal/copydata"
	"github.com/anywriter/anywriter/simnode/internal/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/types"
)

// copyCommand is COPY.
func (s *Session) copyCommand(ctx context.Context, node *ast.Copy, x execution) (string, error) {
	if node.Server {
		return "", sqlerr.Unsupported("COPY with a file or a program of the server")
	}
	options, err := copydata.NewOptions(node.Options, node.From)
	if err != nil {
		return "", err
	}
	if node.Query != nil {
		return s.copyQuery(ctx, *node.Query, options, x.out)
	}
	if err := s.awaitCopy(ctx, node); err != nil {
		return "", err
	}
	txn, err := s.snapshot(ctx)
	if err != nil {
		return "", err
	}
	s.refreshEnv(ctx)
	t, err := catalog.FindTable(txn, s.env.Path, node.Table.Schema, node.Table.Name)
	if err != nil {
		return "", at(err, node.Table.Position())
	}
	columns, err := copyColumns(t, node.Columns)
	if err != nil {
		return "", err
	}
	if err := checkForced(t, columns, options); err != nil {
		return "", err
	}
	if node.From {
		return s.copyFrom(ctx, &copyIn{session: s, node: node, options: options, table: t, columns: columns}, x.out)
	}
	if err := copiedFrom(t); err != nil {
		return "", err
	}
	stmts, err := s.cfg.Engine.Parse("SELECT " + columnList(t, columns) + " FROM ONLY " + qualified(t))
	if err != nil {
		return "", err
	}
	return s.copyQuery(ctx, stmts[0], options, x.out)
}

// at adds a position to an error that has none.
func at(err error, position int32) error {
	if e, ok := err.(*sqlerr.Error); ok && e.Position == 0 { //nolint:errorlint // made by us a moment ago
		copied := *e
		copied.Position = position
		return &copied
	}
	return err
}

// copiedFrom is nil if the rows of a relation can be copied to the client.
func copiedFrom(t *catalog.Table) error {
	what := ""
	switch t.Kind() {
	case catalog.KindView:
		what = "view"
	case catalog.KindMaterialized:
		what = "materialized view"
	case catalog.KindPartitioned:
		what = "partitioned table"
	default:
		return nil
	}
	return sqlerr.New("42809", "cannot copy from %s \"%s\"", what, t.Name).WithHint("Try the COPY (SELECT ...) TO variant.")
}

// copyColumns gives the positions of the columns that a COPY names, or of all.
func copyColumns(t *catalog.Table, names []string) ([]int, error) {
	var out []int
	if names == nil {
		for i := range t.Columns {
			if t.Columns[i].Generated == "" {
				out = append(out, i)
			}
		}
		return out, nil
	}
	used := map[int]bool{}
	for _, name := range names {
		i, ok := t.Column(name)
		switch {
		case !ok:
			return nil, sqlerr.New("42703", "column \"%s\" of relation \"%s\" does not exist", name, t.Name)
		case t.Columns[i].Generated != "":
			return nil, sqlerr.New("42P10", "column \"%s\" is a generated column", name).
				WithDetail("Generated columns cannot be used in COPY.")
		case used[i]:
			return nil, sqlerr.New("42701", "column \"%s\" specified more than once", name)
		}
		used[i] = true
		out = append(out, i)
	}
	return out, nil
}

// checkForced checks the columns that options name.
func checkForced(t *catalog.Table, columns []int, o *copydata.Options) error {
	for _, list := range []struct {
		option string
		names  []string
	}{{"FORCE_QUOTE", o.ForceQuote}, {"FORCE_NOT_NULL", o.ForceNotNull}, {"FORCE_NULL", o.ForceNull}} {
		for _, name := range list.names {
			i, ok := t.Column(name)
			if !ok {
				return sqlerr.New("42703", "column \"%s\" of relation \"%s\" does not exist", name, t.Name)
			}
			found := false
			for _, c := range columns {
				found = found || c == i
			}
			if !found {
				return sqlerr.New("42P10", "%s column \"%s\" not referenced by COPY", list.option, name)
			}
		}
	}
	return nil
}

func columnList(t *catalog.Table, columns []int) string {
	names := make([]string, len(columns))
	for i, c := range columns {
		names[i] = catalog.QuoteIdentifier(t.Columns[c].Name)
	}
	return strings.Join(names, ", ")
}

func qualified(t *catalog.Table) string {
	return catalog.QuoteIdentifier(t.Schema) + "." + catalog.QuoteIdentifier(t.Name)
}

// copyQuery sends the rows of a statement to the client.
func (s *Session) copyQuery(ctx context.Context, stmt ast.Statement, o *copydata.Options, out Output) (string, error) {
	stmt.Params = 0 // COPY takes none
	p := &prepared{stmt: &stmt}
	if err := s.compile(ctx, p); err != nil {
		return "", err
	}
	if p.program.Columns() == nil {
		return "", sqlerr.New("0A000", "COPY query must have a RETURNING clause")
	}
	rows := &copyOut{Output: out, options: o}
	tag, err := s.run(ctx, execution{prepared: p, out: rows, describe: true})
	if err != nil {
		return "", err
	}
	if tail := rows.writer.AppendTail(nil); tail != nil {
		if err := out.CopyData(tail); err != nil {
			return "", err
		}
	}
	out.CopyDone()
	return "COPY " + tag[strings.LastIndexByte(tag, ' ')+1:], nil
}

// copyOut sends rows as the data of a COPY.
type copyOut struct {
	Output
	options *copydata.Options
	writer  *copydata.Writer
	result  Result
	buf     []byte
	fields  []copydata.Field
}

// Begin implements Output.
func (c *copyOut) Begin(r Result) {
	var names []string
	for _, column := range r.Columns {
		names = append(names, column.Name)
	}
	c.result, c.writer = r, copydata.NewWriter(c.options, names)
	c.fields = make([]copydata.Field, len(names))
	c.buf = c.writer.AppendHead(c.buf)
	c.CopyOut(c.options.Format == copydata.Binary, len(names))
	if c.options.Format != copydata.Binary && len(c.buf) > 0 {
		_ = c.CopyData(c.buf) // the next row meets the same error
		c.buf = c.buf[:0]
	}
}

// Row implements Output.
func (c *copyOut) Row(row types.Row) error {
	for i, d := range row {
		c.fields[i] = copydata.Field{Null: d == nil}
		if d == nil {
			continue
		}
		var value []byte
		var err error
		if oid := c.result.Columns[i].Type; c.options.Format == copydata.Binary {
			value, err = types.AppendBinary(nil, oid, d)
		} else {
			value, err = c.result.Style.AppendText(nil, oid, d)
		}
		if err != nil {
			return err
		}
		c.fields[i].Value = string(value)
	}
	c.buf = c.writer.AppendRow(c.buf, c.fields)
	err := c.CopyData(c.buf)
	c.buf = c.buf[:0]
	return err
}

// rowsOf gives the number at the end of a tag.
func rowsOf(tag string) int {
	n, _ := strconv.Atoi(tag[strings.LastIndexByte(tag, ' ')+1:])
	return n
}
