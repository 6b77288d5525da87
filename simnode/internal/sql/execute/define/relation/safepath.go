package relation

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Since version 17, PostgreSQL builds an index with a safe search path, where the body of a function finds
// no unqualified name of a user. The nodes compute an index's entries by themselves, outside any session.
// So a command computes them once more with that path, only to meet PostgreSQL's errors.

// indexProbe is the compiled expressions of an index.
type indexProbe struct {
	where func(types.Row) (types.Datum, error) // nil without a predicate
	keys  []func(types.Row) (types.Datum, error)
}

// rowSource calls do for each row of a table.
type rowSource func(do func(types.Row) error) error

// ProbeIndexes returns the error with which PostgreSQL would fail to build some indexes of a table, because of
// its safe search path. A partitioned table has no rows of its own.
//
// CREATE INDEX, REINDEX, CLUSTER, VACUUM FULL, ANALYZE, TRUNCATE and an ALTER TABLE that builds an index or rewrites
// the table do that. A simple SQL function fails even on an empty table, unless it has a composite argument.
func (c *Command) ProbeIndexes(t *catalog.Table, indexes []catalog.Index) error {
	if t.Kind() == catalog.KindPartitioned {
		return nil
	}
	return c.probeIndexes(t, indexes, c.storedRows(t))
}

func (c *Command) storedRows(t *catalog.Table) rowSource {
	return func(do func(types.Row) error) error {
		if t.IsPart() {
			return c.scanPart(t, func(_ *catalog.Table, _ txlog.Key, row types.Row) error { return do(row) })
		}
		c.Tx.NextCommand()
		return c.Tx.Each(c.Ctx, t, func(_ txlog.Key, row types.Row) error { return do(row) })
	}
}

func listedRows(rows []types.Row) rowSource {
	return func(do func(types.Row) error) (err error) {
		for i := 0; i < len(rows) && err == nil; i++ {
			err = do(rows[i])
		}
		return err
	}
}

func (c *Command) probeIndexes(t *catalog.Table, indexes []catalog.Index, rows rowSource) error {
	if !dml.HasSafePath(c.Tx) {
		return nil
	}
	indexes = slices.DeleteFunc(slices.Clone(indexes), func(ix catalog.Index) bool {
		return ix.Part != 0 || catalog.BoundObjects(ix.Where) == nil && catalog.BoundObjects(ix.Exprs...) == nil
	})
	if len(indexes) == 0 {
		return nil
	}
	restore, err := c.Env.UseSafePath()
	if err != nil {
		return err
	}
	defer restore()
	defer c.Env.RunAs(t.Owner)()
	probes := make([]indexProbe, len(indexes))
	for i := range indexes {
		if probes[i], err = c.newIndexProbe(t, &indexes[i]); err != nil {
			return err
		}
	}
	return rows(func(row types.Row) error {
		row, err := c.Env.Values.Named(row)
		for i := 0; i < len(probes) && err == nil; i++ {
			err = probes[i].compute(row)
		}
		return cmp.Or(sqlerr.Unplaced(err), context.Cause(c.Ctx))
	})
}

func (c *Command) newIndexProbe(t *catalog.Table, ix *catalog.Index) (p indexProbe, err error) {
	if ix.Where != "" {
		if p.where, err = c.compileIndexExprInOwnPath(t, ix.Where); err != nil {
			return p, err
		}
	}
	for _, text := range ix.Exprs {
		key, err := c.compileIndexExprInOwnPath(t, text)
		if err != nil {
			return p, err
		}
		p.keys = append(p.keys, key)
	}
	return p, nil
}

// compileIndexExprInOwnPath compiles an expression of an index for a maintenance command. Since version 17, such a
// command runs with the safe search path, in which the functions that the index names wouldn't be found. So those
// names are resolved in the table's schema and in public, and only the functions' bodies see the safe path.
func (c *Command) compileIndexExprInOwnPath(t *catalog.Table, text string) (func(types.Row) (types.Datum, error), error) {
	restore := c.Env.PrepareIn(catalog.NewPath(t.Schema, catalog.SchemaPublic))
	x, slots, err := (&draft{Command: c, Table: t}).analyzeOverRow(text, analyze.InIndex)
	restore()
	if err == nil {
		err = analyze.CheckInlining(c.Meaning(), x)
	}
	if err != nil {
		return nil, err
	}
	return c.compile(x, slots)
}

func (p indexProbe) compute(row types.Row) error {
	if p.where != nil {
		if holds, err := p.where(row); holds != true {
			return err
		}
	}
	for _, key := range p.keys {
		if _, err := key(row); err != nil {
			return err
		}
	}
	return nil
}

// builtIndexes lists the indexes that PostgreSQL builds for the change: the new ones, or all after a rewrite.
func (d *draft) builtIndexes() []catalog.Index {
	return slices.DeleteFunc(slices.Clone(d.Indexes), func(ix catalog.Index) bool { return !d.rewritten && d.old.Index(ix.OID) != nil })
}

// keepsColumns reports whether the old rows are rows of the draft as they are.
func (d *draft) keepsColumns() bool {
	return len(d.fills) == len(d.old.Columns) && !slices.ContainsFunc(d.fills, func(f fill) bool { return f.from < 0 || f.computes() })
}

// checkViewInlining fails if a materialized view calls an SQL function whose body needs more than the safe path.
func (c *Command) checkViewInlining(t *catalog.Table, session catalog.Path) error {
	restore := c.Env.PrepareIn(session)
	q, err := analyze.View(c.Meaning(), t)
	restore()
	if err != nil {
		return err
	}
	query, printsName := &tree.Subquery{Query: q}, false
	tree.Walk(query, func(e tree.Expr, _ int) { printsName = printsName || printsUsersRegclass(e) }, nil)
	if printsName { // the constant has the name that the session's path gives it
		return sqlerr.Unsupported("a regclass constant that a materialized view casts to text")
	}
	return analyze.CheckInlining(c.Meaning(), query)
}

func printsUsersRegclass(e tree.Expr) bool {
	cast, ok := e.(*tree.Cast)
	if !ok || !tree.Collatable(cast.To) {
		return false
	}
	constant, ok := cast.Arg.(*tree.Const)
	if !ok {
		return false
	}
	class, ok := constant.Value.(types.Regclass)
	return ok && class.OID >= catalog.FirstUserOID
}

// ProbeStatistics is ProbeIndexes for the expressions of a table's extended statistics, which ANALYZE computes.
func (c *Command) ProbeStatistics(t *catalog.Table) error {
	for _, e := range catalog.Entries(c.Tx, catalog.ClassStatistics) {
		if e.OIDs[0] != t.OID || e.Keys == nil {
			continue
		}
		keys := strings.TrimPrefix(e.Keys.SQL[:max(strings.LastIndex(e.Keys.SQL, " FROM "), 0)], "SELECT ")
		err := c.ProbeIndexes(t, []catalog.Index{{Exprs: []string{"ROW(" + keys + ")"}}})
		if err != nil && !sqlerr.HasCode(err, "42703") { // the text has the columns' first names
			return err
		}
	}
	return nil
}
