package plan

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/cache/inverted"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// termShare is the guess for a condition that an inverted index serves. It is low because such an index
// is made for searches that find few rows.
const termShare = 1.0 / 500

// TermSearch is the condition on one key of an inverted index, with its value.
type TermSearch struct {
	Index     *catalog.Index
	Condition inverted.Condition
	Value     tree.Expr
}

// commuted has the operators that can have the key on their right.
var commuted = map[string]string{
	"<@": "@>", "@>": "<@", "&&": "&&", "@@": "@@", "=": "=", "-|-": "-|-", "~=": "~=",
	"<<": ">>", ">>": "<<", "<<=": ">>=", ">>=": "<<=", "%": "%", "<%": "%>", "<<%": "%>>",
}

// byTerms gives the path for all conjuncts that inverted indexes serve.
func (t *table) byTerms(conjuncts []tree.Expr) (out candidate, ok bool) {
	if t.keys.simple {
		return out, false
	}
	for _, e := range conjuncts {
		c, ok := e.(*tree.Call)
		if !ok || len(c.Args) != 2 || t.p.usersOwn(c) {
			continue
		}
		for side, op := range [...]string{c.Op, commuted[c.Op]} {
			if s, ok := t.termSearch(c.Args[side], op, c.Args[1-side]); ok {
				out.Terms, out.Serves = append(out.Terms, s), append(out.Serves, e)
			}
		}
	}
	if out.Terms == nil {
		return out, false
	}
	out.Rows = max(t.size()*termShare, 1)
	out.Startup = seekCost + out.Rows*entryCost
	out.Cost = out.Startup + out.Rows*getCost
	return out, true
}

func (t *table) termSearch(key tree.Expr, op string, value tree.Expr) (TermSearch, bool) {
	if cast, ok := key.(*tree.Cast); ok && cast.To == types.Inet && cast.Arg.Type() == types.CIDR {
		key = cast.Arg
	}
	c, ok := t.column(key)
	if !ok || !t.fixed(value) {
		return TermSearch{}, false
	}
	for i := range t.Indexes {
		ix := &t.Indexes[i]
		if at := slices.Index(t.keys.of[ix.OID], c.Attr); at >= 0 {
			if condition, ok := inverted.On(t.Table, ix, at, op, value.Type()); ok && mayNarrow(condition, value) {
				return TermSearch{ix, condition, value}, true
			}
		}
	}
	return TermSearch{}, false
}

// mayNarrow reports false for a literal by which the index excludes no row. Its search would end in
// a scan of the table, and could displace an index that serves another condition.
func mayNarrow(c inverted.Condition, value tree.Expr) bool {
	literal, ok := value.(*tree.Const)
	return !ok || c.Search(literal.Value, nil).Narrows()
}
