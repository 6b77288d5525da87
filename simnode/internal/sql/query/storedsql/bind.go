package storedsql

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/deparse"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// exprOffset is the length of what analyze.ParseExpr puts before an expression.
const exprOffset = len("SELECT ")

// BindExpr binds the names in an expression to what they mean now; see catalog.BoundQualifier.
// It also writes out literals of times, whose meaning depends on the clock and on settings.
// The expression reads a row of t, or one under each alias. t may be nil.
func BindExpr(c analyze.Context, text string, t *catalog.Table, aliases ...string) (string, error) {
	if aliases == nil && t != nil {
		aliases = []string{""}
	}
	return bindOver(c, text, 0, t, aliases...)
}

// BindDefault is BindExpr for an expression without columns that is assigned to a type.
func BindDefault(c analyze.Context, text string, to types.OID) (string, error) {
	return bindOver(c, text, to, nil)
}

// Stored SQL finds the operators of an extension in any schema. If the search path has hidden one, as when
// citext is compared as text, a definition is therefore stored with the casts that lead to the chosen operator.

// watchOperators returns a flag that an analysis in c sets if the text needs those casts. A
// context that is watched already is that of the rewritten text, whose flag stays false.
func watchOperators(c *analyze.Context) (needsCasts *bool) {
	needsCasts = new(bool)
	if c.PassedOver == nil {
		c.PassedOver = func() { *needsCasts = true }
	}
	return needsCasts
}

func namerOf(c analyze.Context) deparse.Namer {
	return catalog.Classes{Reader: c.Catalog, Path: c.Path}
}

func bindOver(c analyze.Context, text string, to types.OID, t *catalog.Table, aliases ...string) (string, error) {
	found, needsCasts := watch(&c), watchOperators(&c)
	x, err := overRows(c, text, to, t, aliases...)
	if err != nil || !*needsCasts {
		return found.bind(c.Catalog, text, exprOffset), err
	}
	if text, err = deparse.Expr(x, deparse.Options{Namer: namerOf(c), Query: rowsQuery(t, aliases)}); err != nil {
		return "", err
	}
	return bindOver(c, text, to, t, aliases...)
}

// rowsQuery returns a query with a row of t under each alias, for writing an expression over them.
func rowsQuery(t *catalog.Table, aliases []string) *tree.Query {
	q := &tree.Query{}
	for _, alias := range aliases {
		r := &tree.Rel{Name: alias}
		for _, c := range t.Columns {
			r.Columns = append(r.Columns, tree.OutputColumn{Name: c.Name})
		}
		q.Rels = append(q.Rels, r)
	}
	return q
}

// overRows analyses an expression. It is assigned to the type to, unless that is 0 or polymorphic.
func overRows(c analyze.Context, text string, to types.OID, t *catalog.Table, aliases ...string) (tree.Expr, error) {
	e, err := analyze.ParseExpr(c, text)
	if err != nil {
		return nil, err
	}
	x, _, err := analyze.OverRows(c, e, t, aliases...)
	if err != nil || to == 0 || c.Values.Info(to).Kind == 'p' {
		return x, err
	}
	return analyze.Assign(c, x, to, types.NoTypmod, "", e)
}

// BindQuery binds the names in a query, and returns it as a view keeps it.
func BindQuery(c analyze.Context, text string) (*catalog.View, error) {
	stmts, err := c.Parse(text)
	if err != nil {
		return nil, err
	}
	q, ok := stmts[0].Node.(*ast.Select)
	if !ok {
		return nil, sqlerr.New("XX000", "stored query is not a query: %s", text)
	}
	found, needsCasts := watch(&c), watchOperators(&c)
	_, reads, err := analyze.Reads(c, q)
	view := &catalog.View{SQL: found.bind(c.Catalog, text, 0), Path: c.Path, Tables: reads}
	if err != nil || !*needsCasts {
		return view, err
	}
	analysed, err := analyze.Stored(c, view)
	if err != nil {
		return nil, err
	}
	if text, err = deparse.Query(analysed, nil, deparse.Options{Namer: namerOf(c)}); err != nil {
		return nil, err
	}
	return BindQuery(c, strings.Trim(text, " ;"))
}

// uses are the objects that a text names and its literals of times, by their positions.
type uses map[int32]use

type use struct {
	schema string // "" for a regclass or regconfig literal
	oid    uint32
	// written is a literal of a time as the text has it, and fixed what takes its place.
	written, fixed string
}

// A typeKeeper is the catalog of a transaction, which fails if a type that it has touched changes
// before it commits. A concurrent change of the type would not rewrite the SQL that is being bound.
type typeKeeper interface{ TouchType(oid uint32) }

// watch collects the uses that an analysis in c finds, and touches their types.
func watch(c *analyze.Context) uses {
	u, touch := uses{}, func(uint32) {}
	if keeper, ok := c.Catalog.(typeKeeper); ok {
		touch = keeper.TouchType
	}
	c.Found = func(position int32, schema string, oid uint32) {
		touch(oid)
		u[position] = use{schema: schema, oid: oid}
	}
	c.Literal = func(position int32, text string, of types.OID, value types.Datum) {
		touch(of)
		if u[position].oid != 0 || !hasTime(c.Values, of) {
			return
		}
		one := use{written: quote(text), fixed: quote(types.FormatText(of, value, time.UTC))}
		if other, twice := u[position]; twice && other != one { // BETWEEN can read it as two types
			one.fixed = one.written
		}
		u[position] = one
	}
	return u
}

// hasTime reports whether the values of a type may contain dates, times or intervals.
func hasTime(values types.Env, t types.OID) bool {
	t = values.BaseType(t)
	if elem := values.Elem(t); elem != 0 {
		return hasTime(values, elem)
	}
	if user := values.User(t); user != nil && user.Kind == 'c' {
		return slices.ContainsFunc(user.Fields, func(f types.Field) bool { return hasTime(values, f.Type) })
	}
	category := values.Info(t).Category
	return category == 'D' || category == 'T' || category == 'R'
}

func (u uses) bind(r catalog.Reader, text string, offset int) string {
	chars := []rune(text)
	for _, position := range slices.Backward(slices.Sorted(maps.Keys(u))) {
		from, one := int(position)-offset-1, u[position]
		if from < 0 || from >= len(chars) {
			continue
		}
		if rel, ok := r.RelationByOID(one.oid); ok && rel.Entry != nil && one.schema != "" {
			chars = slices.Concat(chars[:from], []rune(bindEntry(string(chars[from:]), rel.Entry)))
			continue
		}
		to := from + nameLength(chars[from:])
		bound := catalog.BoundQualifier(one.schema, one.oid)
		switch {
		case one.oid == 0 && string(chars[from:to]) == one.written:
			bound = one.fixed
		case one.oid == 0, one.schema == "" && chars[from] != '\'':
			continue
		case catalog.EntryByOID(r, catalog.ClassConfiguration, one.oid) != nil:
			bound = "'" + bound + "configuration'"
		case one.schema == "":
			bound = catalog.BoundClass(one.oid)
		case to < len(chars) && chars[to] == '.':
			to++
		default:
			to = from
		}
		chars = slices.Concat(chars[:from], []rune(bound), chars[to:])
	}
	return string(chars)
}

// Stored SQL is written by the grammar, so these spellings are the only ones.
var (
	collateClause = regexp.MustCompile(`^COLLATE (?:(?:"(?:[^"]|"")*"|[\w$]+)\.)?`)
	operatorUse   = regexp.MustCompile(`^OPERATOR\((?:"(?:[^"]|"")*"|[\w$]+)\.[^\s)]+\)`)
)

// bindEntry binds the COLLATE clause or the operator with which a text begins.
func bindEntry(text string, e *catalog.Entry) string {
	qualifier := catalog.BoundQualifier(e.Schema, e.OID)
	if clause := collateClause.FindString(text); clause != "" {
		return "COLLATE " + qualifier + text[len(clause):]
	}
	name := catalog.Option(e.Options, "name")
	if rest, ok := strings.CutPrefix(text, cmp.Or(operatorUse.FindString(text), name)); ok && e.Class == catalog.ClassOperator {
		return "OPERATOR(" + qualifier + name + ")" + rest
	}
	return text // a keyword such as LIKE stands for the operator
}
