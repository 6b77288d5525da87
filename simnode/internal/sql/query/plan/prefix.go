package plan

import (
	"github.com/anywriter/anywriter/simnode/internal/cache/inverted"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/netaddr"
	"github.com/anywriter/anywriter/simnode/internal/value/regex"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// prefixOf has, for each operator, the function that gives the beginning of all texts that match
// a pattern.
var prefixOf = map[string]func(pattern string) string{
	"~~": func(pattern string) string { return inverted.LikeLiterals(pattern)[0] },
	"~":  regex.Prefix,
	"^@": func(prefix string) string { return prefix },
}

// textPrefix gives the condition that follows from a match of a key with a pattern.
func (t *table) textPrefix(key, pattern tree.Expr, op string) []condition {
	if !types.IsString(key.Type()) || !types.IsString(pattern.Type()) || !t.fixed(pattern) {
		return nil
	}
	d, _ := constant(pattern)
	if literal, ok := d.(string); ok && prefixOf[op](literal) == "" {
		return nil
	}
	return t.on(key, opPrefix, derived("prefix", pattern, prefixOf[op]))
}

// subnet gives the bounds of the addresses in a network.
func (t *table) subnet(key, network tree.Expr) []condition {
	if inet := (netaddr.Inet{}).Type(); key.Type() != inet || network.Type() != inet || !t.fixed(network) {
		return nil
	}
	return append(t.on(key, ">=", derived("first", network, netaddr.Inet.First)),
		t.on(key, "<=", derived("last", network, netaddr.Inet.Last))...)
}

// derived gives a value that f computes from arg when the scan begins.
func derived[T any](name string, arg tree.Expr, f func(T) T) Values {
	fn := &core.Routine{Name: name, Volatility: core.Stable}
	fn.Strict, fn.Fn = true, func(_ *core.Context, args []types.Datum) (types.Datum, error) { return f(args[0].(T)), nil }
	return Values{List: []tree.Expr{&tree.Call{T: arg.Type(), Fn: fn, Args: []tree.Expr{arg}}}}
}
