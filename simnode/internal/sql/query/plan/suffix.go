package plan

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// shortestTruncatedName is the fewest bytes that a cast to name leaves of a text that is too long.
const shortestTruncatedName = 64 - utf8.UTFMax

// withSuffixTests adds what (… || 'suffix')::name = value says of the value alone, which is checked before
// any row is read. information_schema computes such a name for each NOT NULL column, so a search for any
// other constraint would read all columns.
func (p *search) withSuffixTests(where []qual) []qual {
	if !slices.ContainsFunc(p.q.Rels, isCatalog) {
		return where
	}
	for _, q := range where {
		name, values := p.comparedWithFixed(q.expr)
		if suffix, ok := p.suffixOf(name); ok {
			where = append(where, qual{expr: mayEndWith(suffix, values)})
		}
	}
	return where
}

// suffixOf returns the literal of (… || 'suffix')::name.
func (p *search) suffixOf(e tree.Expr) (string, bool) {
	cast, ok := bare(e).(*tree.Cast)
	if !ok || cast.To != types.Name {
		return "", false
	}
	call, ok := bare(cast.Arg).(*tree.Call)
	if !ok || !p.concatenates(call) || call.Args[1].Type() != types.Text {
		return "", false
	}
	last, _ := constant(call.Args[1])
	suffix, ok := last.(string)
	return suffix, ok
}

func (p *search) concatenates(c *tree.Call) bool {
	return c.Op == "||" && c.T == types.Text && !p.usersOwn(c)
}

// mayEndWith returns the condition that one of some names has a suffix, or may have lost it by truncation.
func mayEndWith(suffix string, names []tree.Expr) tree.Expr {
	code := core.Code{Fn: func(_ *core.Context, args []types.Datum) (types.Datum, error) {
		return slices.ContainsFunc(args, func(arg types.Datum) bool {
			name, _ := arg.(string)
			return strings.HasSuffix(name, suffix) || len(name) >= shortestTruncatedName
		}), nil
	}}
	return &tree.Call{T: types.Bool, Args: names, Fn: &core.Routine{Name: "may_have_suffix", Volatility: core.Stable, Code: code}}
}
