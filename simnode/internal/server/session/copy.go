package session

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/server/session/txblock"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/copydata"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// copyCommand is COPY.
func (s *Session) copyCommand(ctx context.Context, node *ast.Copy, x execution) (string, error) {
	if node.Server {
		return "", sqlerr.Unsupported("COPY with a file or a program of the server")
	}
	options, err := copydata.NewOptions(node.Options, node.From, s.cfg.ServerVersion)
	if err != nil {
		return "", err
	}
	if node.Query != nil {
		return s.copyQuery(ctx, *node.Query, options, x.out)
	}
	if err := s.awaitCopy(ctx, node); err != nil {
		return "", err
	}
	txn, err := s.tx.snapshot(ctx)
	if err != nil {
		return "", err
	}
	s.env.refresh(ctx)
	t, err := catalog.FindTable(txn, s.env.Path, node.Table.Schema, node.Table.Name)
	if err != nil {
		return "", cmp.Or(missingSchema(txn, node.Table), at(err, node.Table.Position()))
	}
	table, err := copydata.NewTable(t, node.Columns, options)
	if err != nil {
		return "", err
	}
	if node.From {
		return s.copyFrom(ctx, table, node.Where, x.out)
	}
	if t.Kind() == catalog.KindMaterialized && s.cfg.ServerVersion >= 18 {
		const feature = "COPY TO from a materialized view"
		return "", sqlerr.Unsupported(feature).Since(18, feature)
	}
	if err := table.Readable(); err != nil {
		return "", err
	}
	stmts, err := s.cfg.Engine.Parse(table.Select())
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

// feeder is a program that takes its rows from outside.
type feeder interface {
	Feed(ctx context.Context, env *Env, tx *mvcc.Txn, next func() ([]types.Datum, error)) (string, error)
}

// copyFrom goes through an INSERT, so that a row passes everything that stands before a table.
func (s *Session) copyFrom(ctx context.Context, table *copydata.Table, where string, out Output) (string, error) {
	if s.tx.modes().readOnly && !table.Temporary() {
		return "", sqlerr.New("25006", "cannot execute COPY FROM in a read-only transaction")
	}
	if err := table.Writable(); err != nil {
		return "", err
	}
	stmts, err := s.cfg.Engine.Parse(table.Insert(where))
	if err != nil {
		return "", err
	}
	columns := table.Types()
	p := &prepared{stmt: &stmts[0], given: columns}
	if err := s.compile(ctx, p); err != nil {
		return "", err
	}
	if err := s.policy.checkStatement(p, s.tx.inBlock()); err != nil {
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
	values := s.env.Meaning(txn).Values
	if err := s.tx.waitStable(ctx); err != nil {
		return "", err
	}
	receive, err := out.CopyIn(table.Binary(), len(columns))
	if err != nil {
		return "", err
	}
	rows := table.Read(func() ([]byte, error) { return receive(ctx) }, values)
	defer rows.Wait()
	tag, err := program.Feed(ctx, &s.env.Env, txn, rows.Next)
	if err != nil {
		return "", rows.Located(err)
	}
	if s.tx.state() == txblock.Open {
		return fmt.Sprintf("COPY %d", rowsOf(tag)), s.tx.waitStable(ctx)
	}
	s.tx.deferWaitStable()
	return fmt.Sprintf("COPY %d", rowsOf(tag)), nil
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
	if rows.err != nil {
		return "", rows.err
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
	err     error // of the header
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
		c.err = c.send()
	}
}

// Row implements Output.
func (c *copyOut) Row(row types.Row) error {
	if c.err != nil {
		return c.err
	}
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
	return c.send()
}

// send passes on the line in buf, in the encoding of the COPY.
func (c *copyOut) send() error {
	line, err := c.options.Encoding.Encode(c.buf)
	if c.buf = c.buf[:0]; err != nil {
		return err
	}
	return c.CopyData(line)
}

// rowsOf gives the number at the end of a tag.
func rowsOf(tag string) int {
	n, _ := strconv.Atoi(tag[strings.LastIndexByte(tag, ' ')+1:])
	return n
}
