package dml

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/eval"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/parse"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// computed has the compiled expressions and conditions of a table's indexes, by their OIDs.
type computed struct {
	keys   map[uint32][]stored // by the indexes' OIDs
	wheres map[uint32]stored
	values types.Env
	call   Caller
	search catalog.Reader // nil unless an expression searches text
}

// stored is an expression that a catalog keeps, compiled.
type stored struct {
	tree  tree.Expr
	code  eval.Eval
	slots int
	calls calls
}

// Computed compiles what a store needs to keep the indexes of a table. It implements
// mvcc.Compile. The expressions depend on nothing but the row.
func Computed(t *catalog.Table, r catalog.Reader) (catalog.Computed, error) {
	return ComputedWith(t, r, nil)
}

// Caller runs a user's function outside any transaction. It is safe for concurrent use.
type Caller func(f *catalog.Function, args []types.Datum, call core.Call) (types.Datum, error)

// ComputedWith is Computed for indexes that may call the functions of users. caller is asked
// only if one does.
func ComputedWith(t *catalog.Table, r catalog.Reader, caller func(catalog.Reader, catalog.Path) (Caller, error)) (catalog.Computed, error) {
	users := catalog.NewUserTypes(r, storedPath(t))
	values := types.Env{Location: time.UTC, Classes: catalog.Classes{Reader: r}, Types: users, Version: catalog.ServerVersion(r)}
	c := analyze.Context{Catalog: r, Path: storedPath(t), CallerPath: bodyPath(t, r), Values: values, Parse: parse.For(values.Version), Inline: true}
	out := &computed{keys: map[uint32][]stored{}, wheres: map[uint32]stored{}, values: types.Env{Location: time.UTC, Version: values.Version}}
	for i := range t.Indexes {
		ix := &t.Indexes[i]
		for _, text := range ix.Exprs {
			s, err := storedOver(c, t, text)
			if err != nil {
				return nil, err
			}
			out.keys[ix.OID] = append(out.keys[ix.OID], s)
		}
		if ix.Where == "" {
			continue
		}
		s, err := storedOver(c, t, ix.Where)
		if err != nil {
			return nil, err
		}
		out.wheres[ix.OID] = s
	}
	all := slices.AppendSeq(slices.Concat(slices.Collect(maps.Values(out.keys))...), maps.Values(out.wheres))
	var used []types.OID
	for _, s := range all {
		tree.Walk(s.tree, func(e tree.Expr, _ int) { used = append(used, e.Type()) }, nil)
	}
	out.values.Types = users.Detach(used)
	if slices.ContainsFunc(all, stored.searches) {
		out.search = catalog.SearchObjects(r)
	}
	if !slices.ContainsFunc(all, stored.callsUser) {
		return out, nil
	}
	if caller == nil {
		return nil, sqlerr.Unsupported("a user's function in an index here")
	}
	var err error
	out.call, err = caller(r, c.CallerPath)
	return out, err
}

func (s stored) callsUser() bool {
	return tree.Any(s.tree, func(e tree.Expr) bool {
		call, ok := e.(*tree.Call)
		return ok && call.Fn.OID >= catalog.FirstUserOID && !pgdata.OfExtension(call.Fn.OID)
	})
}

func (s stored) searches() bool {
	return tree.Any(s.tree, func(e tree.Expr) bool { return e.Type() == types.RegconfigOID || e.Type() == types.RegdictionaryOID })
}

// ReadyIndexes compiles what the indexes of tables compute, so that a plan can use them. An
// index for which that fails only isn't used.
func ReadyIndexes(tables []*catalog.Table, r catalog.Reader) {
	for _, t := range tables {
		_ = t.Compute(func(t *catalog.Table) (catalog.Computed, error) { return Computed(t, r) })
	}
}

// storedPath is the search path of the expressions that a table keeps.
func storedPath(t *catalog.Table) catalog.Path {
	return catalog.NewPath(t.Schema, catalog.SchemaPublic)
}

// bodyPath is the search path of the functions that an index calls. The nodes run them outside any session, so it
// has the schemas that a writer's path is likely to have.
func bodyPath(t *catalog.Table, r catalog.Reader) catalog.Path {
	schemas := []string{t.Schema, catalog.SchemaPublic}
	for _, rel := range catalog.OfKind(r, catalog.KindExtension) {
		if x := rel.Extension; x != nil && x.Schema != catalog.SchemaCatalog {
			schemas = append(schemas, x.Schema)
		}
	}
	return catalog.NewPath(schemas...)
}

// storedOver compiles a stored expression over the columns of a table.
func storedOver(c analyze.Context, t *catalog.Table, text string) (stored, error) {
	e, err := analyze.ParseExpr(c, text)
	if err != nil {
		return stored{}, err
	}
	return compileStored(c, func(c analyze.Context) (tree.Expr, int, error) { return analyze.OverTable(c, e, t, analyze.InIndex) })
}

// compileStored compiles the result of an analysis in c.
func compileStored(c analyze.Context, analyse func(analyze.Context) (x tree.Expr, slots int, err error)) (stored, error) {
	s, err := analyseStored(c, analyse)
	if err != nil {
		return stored{}, err
	}
	to := &compiler{}
	s.code = to.Expr(s.tree)
	return s, to.Err
}

func (s stored) eval(row types.Row, c *computed) (types.Datum, error) {
	session := &core.Context{Location: time.UTC, Values: c.values, Call: c.call, Catalog: c.search}
	r := &eval.Run{Ctx: context.Background(), Session: session, Values: c.values, Slots: make([]types.Datum, s.slots)}
	f := r.NewFrame(nil, 1)
	f.Rows[0] = row
	return s.code(f)
}

// Keys implements catalog.Computed.
func (c *computed) Keys(ix *catalog.Index, row types.Row) ([]types.Datum, error) {
	codes := c.keys[ix.OID]
	out := make([]types.Datum, len(codes))
	for i, s := range codes {
		var err error
		if out[i], err = s.eval(row, c); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// Written implements plan.Stored.
func (c *computed) Written(ix *catalog.Index) (keys []tree.Expr, where tree.Expr) {
	for _, s := range c.keys[ix.OID] {
		keys = append(keys, s.tree)
	}
	return keys, c.wheres[ix.OID].tree
}

// Holds implements catalog.Computed.
func (c *computed) Holds(ix *catalog.Index, row types.Row) (bool, error) {
	d, err := c.wheres[ix.OID].eval(row, c)
	return d == true, err
}

// domainChecks are the rules of a domain and of those that it is made of, in the order in
// which PostgreSQL looks at them.
type domainChecks struct {
	notNull bool
	names   []string
	exprs   []*Expression
}

// DomainValue is what the checks of a domain look at: a table with the one column value.
func DomainValue(base types.OID, typmod int32) *catalog.Table {
	return &catalog.Table{Columns: []catalog.Column{{Name: "value", Type: base, TypMod: typmod}}}
}

// checkDomain looks at a value of a domain, which may be NULL.
func (e *Env) checkDomain(t *catalog.Type, d types.Datum) error {
	checks, ok := e.domains[t]
	if !ok {
		checks = &domainChecks{}
		if err := e.compileDomain(t, checks); err != nil {
			return err
		}
		if e.domains == nil {
			e.domains = map[*catalog.Type]*domainChecks{}
		}
		e.domains[t] = checks
	}
	if d == nil && checks.notNull {
		return ofType(sqlerr.New("23502", "domain %s does not allow null values", catalog.QuoteIdentifier(t.Name)), t)
	}
	for i, x := range checks.exprs {
		ok, err := x.Eval(types.Row{d})
		if raised := (*sqlerr.Error)(nil); errors.As(err, &raised) {
			raised.IsOfCheck = true
		}
		if err != nil {
			return err
		}
		if ok == false {
			err := sqlerr.New("23514", "value for domain %s violates check constraint \"%s\"", catalog.QuoteIdentifier(t.Name), checks.names[i])
			err.Constraint = checks.names[i]
			return ofType(err, t)
		}
	}
	return nil
}

func ofType(err *sqlerr.Error, t *catalog.Type) error {
	err.Schema, err.DataType = t.Schema, t.Name
	return err
}

// compileDomain adds the rules of a domain, after those of the one that it is made of.
func (e *Env) compileDomain(t *catalog.Type, out *domainChecks) error {
	tx, ok := e.userTypes.Reader().(*mvcc.Txn)
	if !ok {
		return sqlerr.Unsupported("a check of a domain in this context")
	}
	if rel, ok := tx.RelationByOID(t.Base); ok && rel.Type != nil && rel.Type.Kind == 'd' {
		if err := e.compileDomain(rel.Type, out); err != nil {
			return err
		}
	}
	out.notNull = out.notNull || t.NotNull
	checks := slices.SortedFunc(slices.Values(t.Checks), func(a, b catalog.Check) int { return strings.Compare(a.Name, b.Name) })
	for _, check := range checks {
		x, err := e.overValue(tx, t, check.SQL)
		if err != nil {
			return err
		}
		out.names, out.exprs = append(out.names, check.Name), append(out.exprs, x)
	}
	return nil
}

func (e *Env) overValue(tx *mvcc.Txn, t *catalog.Type, sql string) (*Expression, error) {
	check, err := e.analyseCheck(tx, checkText{t.Base, t.TypMod, sql})
	if err = cmp.Or(err, check.calls.permit(tx, e.User)); err != nil {
		return nil, err
	}
	ctx := e.Ctx
	if ctx == nil {
		ctx = context.Background()
	}
	return e.Expression(ctx, tx, check.tree, check.slots)
}

// checkText is the check of a domain over a type.
type checkText struct {
	base   types.OID
	typmod int32
	sql    string
}

// analyseCheck returns a domain's check without code. Analysis costs more than an INSERT of one
// row, so the session keeps the checks that name nothing that a user could change.
func (e *Env) analyseCheck(tx *mvcc.Txn, text checkText) (stored, error) {
	if check, ok := e.checks[text]; ok {
		return check, nil
	}
	m := e.meaning(tx)
	x, err := analyze.ParseExpr(m, text.sql)
	if err != nil {
		return stored{}, err
	}
	check, err := analyseStored(m, func(m analyze.Context) (tree.Expr, int, error) {
		return analyze.OverTable(m, x, DomainValue(text.base, text.typmod), analyze.InCheck)
	})
	if err != nil || text.base >= catalog.FirstUserOID || catalog.BoundObjects(text.sql) != nil {
		return check, err
	}
	const most = 1000 // more than an application has; it bounds a session that goes on making domains
	if e.checks == nil || len(e.checks) >= most {
		e.checks = map[checkText]stored{}
	}
	e.checks[text] = check
	return check, nil
}
