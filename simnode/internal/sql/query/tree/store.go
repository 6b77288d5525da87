package tree

import "github.com/anywriter/anywriter/simnode/internal/value/types"

// Store is a value with a part of it replaced, as an assignment to a[1] or to a field makes
// it: of an array or a jsonb if Steps is set, of a composite otherwise.
type Store struct {
	T     types.OID
	Arg   Expr // the value before, which may be NULL
	Value Expr
	// Steps are as those of Subscript, and Elem is the type of the array's elements.
	Steps []Bounds
	Slice bool
	Elem  types.OID
	// Index is the field among Fields, those of the composite.
	Index  int
	Fields []types.Field
}

// Type implements Expr.
func (e *Store) Type() types.OID { return e.T }

func mapBounds(steps []Bounds, f func(Expr) Expr) []Bounds {
	var out []Bounds
	for _, b := range steps {
		out = append(out, Bounds{MapOptional(b.Low, f), MapOptional(b.High, f)})
	}
	return out
}
