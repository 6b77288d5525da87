package dml

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/parse"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// PostgreSQL checks the old rows against a new foreign key by one query of the current role, if that role owns the
// tables that have row-level security. Forced policies then hide children, which aren't checked, and parents,
// which count as missing. For any other role it checks each row as the parent's owner, without policies.

// ValidateAsUser is Validate for a key that the current role adds or validates.
func ValidateAsUser(ctx context.Context, env *Env, tx *mvcc.Txn, t *catalog.Table, fk *catalog.ForeignKey) error {
	defer env.Enter(ctx, tx)()
	r := env.newRun(ctx, tx, env.values(tx), 0, &queue{})
	ref, err := r.reference(t, fk)
	if err != nil {
		return err
	}
	leaves := t.Leaves(tx)
	if !slices.ContainsFunc(leaves, func(leaf *catalog.Table) bool { return r.policiesApply(leaf, ref.parent) }) {
		return Validate(ctx, env, tx, t, fk)
	}
	for _, leaf := range leaves {
		if r.policiesApply(leaf, ref.parent) {
			err = r.inside(func(r *run) error { return r.validateByQuery(ref, leaf) })
		} else {
			err = Validate(ctx, env, tx, leaf, fk)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// policiesApply reports whether the first check of a key between two tables is a query with policies.
func (r *run) policiesApply(tables ...*catalog.Table) (apply bool) {
	user := privilege.Of(r.Tx, r.env.User)
	for _, t := range tables {
		object := privilege.On(r.Tx, t.Relation())
		if t.RowSecurity && !user.Owns(object) || !user.Has(object, "r") {
			return false
		}
		_, secured := t.PoliciesFor(r.Tx, r.env.User)
		apply = apply || secured
	}
	return apply
}

// validateByQuery is 23503 if a visible row of child has no visible parent.
func (r *run) validateByQuery(ref *reference, child *catalog.Table) error {
	stmts, err := parse.Parse(ref.orphanQuery(child))
	if err != nil {
		return err
	}
	s, err := analyze.Analyze(r.env.constraintMeaning(r.Tx), stmts[0], nil)
	if err != nil {
		return err
	}
	if err := cmp.Or(s.Needs.CheckPolicies(r.env.Setting), r.estimate(s)); err != nil {
		return err
	}
	p, err := newCompiler(r.Tx).program(r.env, r.Tx, s)
	if err != nil {
		return err
	}
	return r.nested(p, nil, func(key types.Row) error {
		row := make(types.Row, len(child.Columns))
		for i, c := range ref.Columns {
			row[c] = key[i]
		}
		own := *ref
		own.child = child
		return own.missing(r, row)
	})
}

// orphanQuery finds the key of a child without a parent.
func (ref *reference) orphanQuery(child *catalog.Table) string {
	var keys, equal []string
	for i, c := range ref.Columns {
		key := "c." + catalog.QuoteIdentifier(child.Columns[c].Name)
		keys, equal = append(keys, key), append(equal, "p."+catalog.QuoteIdentifier(ref.parent.Columns[ref.referred[i]].Name)+" = "+key)
	}
	list := strings.Join(keys, ", ")
	refers := "pg_catalog.num_nulls(" + list + ") = 0"
	if ref.Match == 'f' {
		refers = "pg_catalog.num_nonnulls(" + list + ") > 0"
	}
	return "SELECT " + list + " FROM " + child.WithoutHeirs() + " c WHERE " + refers +
		" AND NOT EXISTS (SELECT FROM " + ref.parent.WithoutHeirs() + " p WHERE " + strings.Join(equal, " AND ") + ") LIMIT 1"
}

// estimate computes the operands that PostgreSQL's planner computes to estimate the rows of a query. So a policy
// that reads an unset parameter fails even on an empty table.
func (r *run) estimate(s *tree.Statement) error {
	for _, operand := range estimatedIn(s.Command.(*tree.Query)) {
		x, err := r.env.Expression(r.Ctx, r.Tx, operand, s.Slots)
		if err == nil {
			_, err = x.Eval(nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// estimatedIn returns the stable operands of the comparisons in a query's conditions.
func estimatedIn(q *tree.Query) []tree.Expr {
	out := estimatedOperands(q.Where)
	for items := slices.Clone(q.From); len(items) > 0; items = items[1:] {
		if j, ok := items[0].(*tree.Join); ok {
			out, items = append(out, estimatedOperands(j.On)...), append(items, j.Left, j.Right)
		}
	}
	return out
}

func estimatedOperands(condition tree.Expr) (out []tree.Expr) {
	switch e := condition.(type) {
	case *tree.Logic, *tree.Not:
		for _, arg := range tree.Children(e) {
			out = append(out, estimatedOperands(arg)...)
		}
	case *tree.Subquery:
		return estimatedIn(e.Query)
	case *tree.AnyAll:
		out = []tree.Expr{e.Array}
	case *tree.Call:
		if e.Operator() != "" {
			out = slices.Clone(e.Args)
		}
	}
	return slices.DeleteFunc(out, func(x tree.Expr) bool {
		return tree.Has[*tree.Column](x) || tree.Has[*tree.WholeRow](x) || tree.Has[*tree.Subquery](x) || tree.Volatile(x)
	})
}
