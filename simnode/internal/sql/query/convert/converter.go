package convert

import (
	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Converter converts the expressions of one statement. It belongs to one goroutine.
type Converter struct {
	// Params are the types of the parameters, Unknown until they are settled.
	Params []types.OID
	// Classes are the OIDs of the relations and types that constants depend on.
	Classes []uint32
	// ClassAt is told of each regclass literal that names a user's relation. It may be nil.
	ClassAt func(position int32, oid uint32)
	// LiteralAt is told of each string literal that gets a type. It may be nil.
	LiteralAt func(position int32, text string, of types.OID, value types.Datum)

	// Casts finds the casts that users made. It may be nil.
	Casts Casts
	// Operators finds the operators that users made. It may be nil.
	Operators UserOperators
	// SchemaOf returns the schema of a function. Nil means that all have the same.
	SchemaOf func(*pgdata.Proc) string
	// Misses reports whether a name with a schema, or for "" along the search path, fails to reach the operators
	// and the dictionary of an extension. It may be nil.
	Misses func(schema, extension string) bool

	values types.Env
	// open has the uses of parameters that have no type yet, with their positions.
	open map[*tree.Param]int32
}

// New returns a converter that finds types and reads literals as values says.
func New(values types.Env) Converter { return Converter{values: values} }

// Param returns a use of a parameter with what is known of its type.
func (v *Converter) Param(p *ast.Param) (tree.Expr, error) {
	if p.N < 1 || p.N > len(v.Params) {
		return nil, sqlerr.New("42P02", "there is no parameter $%d", p.N).At(p.Position())
	}
	out := &tree.Param{N: p.N, T: v.Params[p.N-1]}
	if out.T == types.Unknown {
		if v.open == nil {
			v.open = make(map[*tree.Param]int32)
		}
		v.open[out] = p.Position()
	}
	return out, nil
}

// CheckParams fails if a parameter, or one use of it, has no type in the end.
func (v *Converter) CheckParams() error {
	first := int32(0)
	number := 0
	for p, position := range v.open {
		if v.Params[p.N-1] != types.Unknown && (number == 0 || position < first) {
			first, number = position, p.N
		}
	}
	if number > 0 {
		return sqlerr.New("42P08", "could not determine data type of parameter $%d", number).At(first)
	}
	for i, t := range v.Params {
		if t == types.Unknown {
			return sqlerr.New("42P18", "could not determine data type of parameter $%d", i+1)
		}
	}
	return nil
}

// settle gives a parameter its type.
func (v *Converter) settle(p *tree.Param, to types.OID, position int32) (tree.Expr, error) {
	delete(v.open, p)
	have := &v.Params[p.N-1]
	if *have == types.Unknown {
		*have = to
	}
	if *have != to {
		return nil, sqlerr.New("42P08", "inconsistent types deduced for parameter $%d", p.N).
			WithDetail("%s versus %s", v.NameOf(*have), v.NameOf(to)).At(position)
	}
	return &tree.Param{N: p.N, T: to}, nil
}

// NameOf names a type for messages.
func (v *Converter) NameOf(t types.OID) string { return v.values.Format(t, types.NoTypmod) }

// Casts finds the casts that users made.
type Casts interface {
	// UserCast returns the freest context of a cast and a function that applies it, nil if there is none.
	UserCast(from, to types.OID) (types.Coercion, func(tree.Expr) (tree.Expr, error))
}

// userCast returns what applies a user's cast in a context, nil if there is no such cast.
func (v *Converter) userCast(from, to types.OID, least types.Coercion) func(tree.Expr) (tree.Expr, error) {
	if v.Casts == nil || max(from, to) < catalog.FirstUserOID {
		return nil
	}
	if kind, apply := v.Casts.UserCast(from, to); kind >= least {
		return apply
	}
	return nil
}
