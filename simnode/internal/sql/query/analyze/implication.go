package analyze

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// ON CONFLICT … WHERE chooses a partial index if its condition implies the index's predicate. This file proves
// what PostgreSQL proves, and no more: an upsert that PostgreSQL refuses must fail here too. So n > 0 doesn't
// imply n >= 1. The planner has a test of its own, because it may use any index that has the rows.

// formula is a condition in which NOT applies only to atoms. It is an atom, or else an AND or OR of parts.
type formula struct {
	// atom is canonical, and is nil for an AND or OR.
	atom    tree.Expr
	negated bool

	parts []*formula
	or    bool
	// isList is set if the parts are the tests of IN, ANY or ALL.
	isList bool
}

// maxListItems is the length of the longest list of IN, ANY or ALL whose items PostgreSQL compares.
const maxListItems = 100

func newFormula(env types.Env, x tree.Expr) *formula {
	if list, ok := asList(env, x); ok {
		p := &formula{or: list.any, isList: true}
		for _, test := range list.tests {
			p.parts = append(p.parts, newFormula(env, test))
		}
		return p
	}
	switch e := x.(type) {
	case *tree.Not:
		return newFormula(env, e.Arg).negate()
	case *tree.Logic:
		p := &formula{or: e.Or}
		for _, arg := range e.Args {
			p.add(newFormula(env, arg))
		}
		return p
	case *tree.Call:
		if arg, holds, ok := booleanTest(e); ok {
			return newFormula(env, arg).negateIf(!holds)
		}
	}
	return newAtom(canonical(env, x))
}

// booleanTest reads x = true, x <> false and the like. holds says whether they mean x or NOT x.
func booleanTest(e *tree.Call) (arg tree.Expr, holds, ok bool) {
	if e.Op != "=" && e.Op != "<>" {
		return nil, false, false
	}
	for i, side := range e.Args {
		if c, ok := side.(*tree.Const); ok && c.T == types.Bool && c.Value != nil {
			return e.Args[1-i], c.Value == (e.Op == "="), true
		}
	}
	return nil, false, false
}

// newAtom moves the NOT of a canonical expression, also that of IS NOT, into formula.negated.
func newAtom(x tree.Expr) *formula {
	switch e := x.(type) {
	case *tree.Not:
		return newAtom(e.Arg).negate()
	case *tree.IsNull:
		if !e.Row { // a row may be neither NULL nor NOT NULL
			return &formula{atom: &tree.IsNull{Arg: e.Arg}, negated: e.Not}
		}
	case *tree.IsBool:
		return &formula{atom: &tree.IsBool{Arg: e.Arg, Want: e.Want}, negated: e.Not}
	case *tree.Distinct:
		return &formula{atom: &tree.Distinct{Eq: e.Eq}, negated: e.Not}
	}
	return &formula{atom: x}
}

// add appends a part. An AND inside an AND is merged with it, and so is an OR inside an OR.
func (p *formula) add(part *formula) {
	if part.atom == nil && !part.isList && part.or == p.or {
		p.parts = append(p.parts, part.parts...)
	} else {
		p.parts = append(p.parts, part)
	}
}

// negate turns p into its negation, and returns it.
func (p *formula) negate() *formula {
	if p.atom != nil {
		p.negated = !p.negated
		return p
	}
	p.or = !p.or
	for _, part := range p.parts {
		part.negate()
	}
	return p
}

func (p *formula) negateIf(condition bool) *formula {
	if condition {
		return p.negate()
	}
	return p
}

// isLongList reports whether p is a list that PostgreSQL doesn't take apart. It implies no other list than itself.
func (p *formula) isLongList() bool { return p.isList && len(p.parts) > maxListItems }

func (p *formula) isOr() bool  { return p.atom == nil && !p.isLongList() && p.or }
func (p *formula) isAnd() bool { return p.atom == nil && !p.isLongList() && !p.or }

// proofs has the results of implies. Without them, the time would double with each level of AND and OR.
type proofs map[[2]*formula]bool

// implies reports whether wanted is true for every row for which given is.
func (known proofs) implies(given, wanted *formula) bool {
	pair := [2]*formula{given, wanted}
	if _, ok := known[pair]; !ok {
		known[pair] = known.prove(given, wanted)
	}
	return known[pair]
}

func (known proofs) prove(given, wanted *formula) bool {
	impliesWanted := func(part *formula) bool { return known.implies(part, wanted) }
	impliesPartOfWanted := func(part *formula) bool {
		return slices.ContainsFunc(wanted.parts, func(other *formula) bool { return known.implies(part, other) })
	}
	followsFromGiven := func(part *formula) bool { return known.implies(given, part) }
	switch {
	case given.isOr() && wanted.isOr():
		return allParts(given.parts, impliesPartOfWanted)
	case given.isOr():
		return allParts(given.parts, impliesWanted)
	case wanted.isAnd():
		return allParts(wanted.parts, followsFromGiven)
	case given.isAnd() && slices.ContainsFunc(given.parts, impliesWanted):
		return true
	case wanted.isOr():
		return impliesPartOfWanted(given)
	case given.isAnd():
		return false
	}
	return given.equals(wanted) || given.excludesNull(wanted) || given.narrows(wanted)
}

func allParts(parts []*formula, test func(*formula) bool) bool {
	return !slices.ContainsFunc(parts, func(part *formula) bool { return !test(part) })
}

func (p *formula) equals(other *formula) bool {
	if p.atom != nil {
		return p.negated == other.negated && tree.Same(p.atom, other.atom)
	}
	return p.or == other.or && slices.EqualFunc(p.parts, other.parts, (*formula).equals)
}

// negatableOperators has the operators that have a negator in PostgreSQL. A canonical expression has no <>.
var negatableOperators = []string{"=", "<", "<=", ">", ">=", "~", "!~", "~*", "!~*", "~~", "!~~", "~~*", "!~~*"}

// excludesNull reports whether wanted is x IS NOT NULL, and p can't be true if x is NULL.
func (p *formula) excludesNull(wanted *formula) bool {
	test, ok := wanted.atom.(*tree.IsNull)
	if !ok || !wanted.negated || test.Row {
		return false
	}
	if p.isLongList() {
		return allParts(p.parts, func(part *formula) bool { return part.excludesNull(wanted) })
	}
	// PostgreSQL looks below NOT only if it can replace the operator.
	if call, ok := p.atom.(*tree.Call); p.negated && (!ok || !slices.Contains(negatableOperators, call.Operator())) {
		return false
	}
	return isNullWith(p.atom, test.Arg)
}

// isNullWith reports whether x is NULL whenever arg is.
func isNullWith(x, arg tree.Expr) bool {
	if tree.Same(x, arg) {
		return true
	}
	switch e := x.(type) {
	case *tree.Cast:
		return isNullWith(e.Arg, arg)
	case *tree.Call:
		return e.Fn.Strict && slices.ContainsFunc(e.Args, func(x tree.Expr) bool { return isNullWith(x, arg) })
	}
	return false
}

// narrows reports whether both atoms compare the same expression, and p allows only values that wanted allows.
func (p *formula) narrows(wanted *formula) bool {
	given, ok := p.comparison()
	want, wantOK := wanted.comparison()
	if !ok || !wantOK {
		return false
	}
	for _, given := range []comparison{given, given.commuted()} {
		if slices.ContainsFunc([]comparison{want, want.commuted()}, given.implies) {
			return true
		}
	}
	return false
}

// orders is a set of the results of a comparison.
type orders uint8

const (
	orderLess orders = 1 << iota
	orderEqual
	orderGreater
	anyOrder = orderLess | orderEqual | orderGreater
)

// operatorOrders has the results for which each operator is true. A canonical expression has no <>.
var operatorOrders = map[string]orders{
	"<": orderLess, "<=": orderLess | orderEqual, "=": orderEqual, ">=": orderEqual | orderGreater, ">": orderGreater,
}

// comparison is true if the order of left and right is among allowed.
type comparison struct {
	left, right tree.Expr
	allowed     orders
	byBytes     bool
}

func (p *formula) comparison() (c comparison, ok bool) {
	call, ok := p.atom.(*tree.Call)
	if !ok || operatorOrders[call.Op] == 0 {
		return comparison{}, false
	}
	c = comparison{left: call.Args[0], right: call.Args[1], allowed: operatorOrders[call.Op], byBytes: tree.ByBytes(call)}
	if p.negated {
		c.allowed ^= anyOrder
	}
	return c, true
}

// commuted returns b > a for a < b.
func (c comparison) commuted() comparison {
	c.left, c.right = c.right, c.left
	if sides := c.allowed &^ orderEqual; sides == orderLess || sides == orderGreater {
		c.allowed ^= orderLess | orderGreater
	}
	return c
}

func (c comparison) implies(want comparison) bool {
	if !tree.Same(c.left, want.left) {
		return false
	}
	order, ok := compareBounds(c.right, want.right, c.byBytes)
	switch {
	case !ok:
		return false
	case order < 0:
		return c.allowed&orderGreater == 0 && want.allowed&orderLess != 0
	case order > 0:
		return c.allowed&orderLess == 0 && want.allowed&orderGreater != 0
	}
	return c.allowed&^want.allowed == 0
}

// compareBounds orders two expressions that are the same, or are constants of one family of types.
func compareBounds(a, b tree.Expr, byBytes bool) (order int, ok bool) {
	if tree.Same(a, b) {
		return 0, true
	}
	x, y := boundOf(a), boundOf(b)
	if x == nil || y == nil || x.T != y.T {
		return 0, false
	}
	if text, isText := x.Value.(string); isText && byBytes && x.T == types.Text {
		return strings.Compare(text, y.Value.(string)), true
	}
	return types.Compare(x.Value, y.Value, x.T), true
}

// boundOf returns a constant with each integer as a bigint. It returns nil for NULL and for other expressions.
func boundOf(x tree.Expr) *tree.Const {
	c, ok := x.(*tree.Const)
	if !ok || c.Value == nil {
		return nil
	}
	switch c.T {
	case types.Int2:
		return &tree.Const{T: types.Int8, Value: int64(c.Value.(int16))}
	case types.Int4:
		return &tree.Const{T: types.Int8, Value: int64(c.Value.(int32))}
	}
	return c
}
