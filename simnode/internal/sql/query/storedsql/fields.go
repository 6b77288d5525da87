package storedsql

import (
	"cmp"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/deparse"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Fields rewrites stored SQL for a change to the attributes of a composite type. The caller uses In
// before the type changes, and Bind after it.
type Fields struct {
	Context analyze.Context
	Namer   deparse.Namer
	Change  *deparse.Reshape

	unbound []func(analyze.Context) error
	err     error
}

// In writes the SQL anew that depends on the attributes. rel is the caller's own copy. Text that
// fails to analyse stays, and fails again when it is used.
func (f *Fields) In(rel *catalog.Relation) error {
	texts{f.Context, f.inExpr, f.inQuery}.in(rel)
	return f.err
}

// InBodies is In for the SQL-standard bodies of functions.
func (f *Fields) InBodies(rel *catalog.Relation) error {
	for i := 0; rel.Functions != nil && i < len(rel.Functions.All); i++ {
		if function := rel.Functions.All[i]; function.Atomic {
			f.inBody(function)
		}
	}
	return f.err
}

func (f *Fields) inBody(function *catalog.Function) {
	commands, _, err := inBody(f.Context, function)
	if err != nil {
		return
	}
	f.Change.Met = false
	sql, err := writeBody(commands, deparse.Options{Namer: f.Namer, Reshape: f.Change, Function: function.Name, Params: function.InputNames()})
	if !f.Change.Met {
		return
	}
	function.Body, f.err = strings.TrimSpace(sql), cmp.Or(f.err, err)
	function.Path, function.Tables = f.Context.Path.Lasting(), nil
	f.unbound = append(f.unbound, func(c analyze.Context) error { return BindBody(c, function) })
}

// Bind binds the names in all that In has written. Views must be stored as In left them, since they
// may read each other.
func (f *Fields) Bind(c analyze.Context) error {
	for _, bind := range f.unbound {
		if err := bind(c); err != nil {
			return err
		}
	}
	return nil
}

func (f *Fields) inExpr(text *string, to types.OID, t *catalog.Table, aliases ...string) {
	if *text == "" {
		return
	}
	x, err := overRows(f.Context, *text, to, t, aliases...)
	if err != nil {
		return
	}
	o := deparse.Options{Namer: f.Namer, Reshape: f.Change, Query: rowsQuery(t, aliases)}
	f.Change.Met = false
	sql, err := deparse.Expr(x, o)
	if !f.Change.Met {
		return
	}
	if strings.HasPrefix(*text, "((") && !strings.HasSuffix(sql, ")") {
		sql = "(" + sql + ")" // a partition key is printed as it is stored
	}
	*text, f.err = sql, cmp.Or(f.err, err)
	f.unbound = append(f.unbound, func(c analyze.Context) (err error) {
		*text, err = BindExpr(c, sql, t, aliases...)
		return err
	})
}

func (f *Fields) inQuery(v *catalog.View, policyOf *catalog.Table) {
	if v == nil {
		return
	}
	q, err := analyze.Stored(f.Context, v)
	if err != nil {
		return
	}
	if policyOf != nil {
		q.Rels[0].Name = policyOf.Name // a policy's table has no alias
	}
	f.Change.Met = false
	sql, err := deparse.Query(q, nil, deparse.Options{Namer: f.Namer, Reshape: f.Change})
	if !f.Change.Met {
		return
	}
	v.SQL, v.Path, v.Tables, f.err = strings.Trim(sql, " ;"), f.Context.Path, nil, cmp.Or(f.err, err)
	f.unbound = append(f.unbound, func(c analyze.Context) error {
		bound, err := BindQuery(c, v.SQL)
		if err == nil {
			v.SQL, v.Path, v.Tables = bound.SQL, c.Path.Lasting(), bound.Tables
		}
		return err
	})
}
