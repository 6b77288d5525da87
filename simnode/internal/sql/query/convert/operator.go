package convert

import (
	"cmp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// UserOperators finds the operators that users made.
type UserOperators interface {
	// UserOperators lists those that a name can mean in a schema, or for "" along the search path.
	UserOperators(schema, name string) []*pgdata.Operator
	// OperatorProc returns the function of one of them.
	OperatorProc(o *pgdata.Operator) *pgdata.Proc
}

// Operator picks the operator for the operand types: one for a prefix operator, else
// two. A schema limits the choice to its own operators.
func (v *Converter) Operator(schema, name string, inputs []types.OID, position int32) (Candidate, error) {
	if o := exactOperator(pgdata.OperatorsNamed(name), inputs); o != nil && schema == "" {
		return v.operatorCandidate(o, len(inputs)), nil
	}
	all, bases := v.operators(schema, name), slices.Clone(inputs)
	for i, t := range inputs {
		if slices.Contains(inputs, types.Unknown) { // beside a literal, a domain counts as its base type
			bases[i] = v.values.BaseType(t)
		}
	}
	if o := cmp.Or(exactOperator(all, inputs), exactOperator(all, bases)); o != nil {
		return v.operatorCandidate(o, len(inputs)), nil
	}
	var candidates []Candidate
	for _, o := range all {
		operands := []types.OID{o.Left, o.Right}
		if (o.Left == 0) == (len(inputs) == 1) && v.accepts(operands[len(operands)-len(inputs):], inputs) {
			candidates = append(candidates, v.operatorCandidate(o, len(inputs)))
		}
	}
	switch fits := v.prefer(candidates, inputs); len(fits) {
	case 1:
		return fits[0], nil
	case 0:
		err := sqlerr.New("42883", "operator does not exist: %s", v.OperatorText(strings.TrimPrefix(schema+"."+name, "."), inputs))
		if len(inputs) == 1 {
			return Candidate{}, err.WithHint("No operator matches the given name and argument type. You might need to add an explicit type cast.").At(position)
		}
		return Candidate{}, err.WithHint("No operator matches the given name and argument types. You might need to add explicit type casts.").At(position)
	default:
		return Candidate{}, sqlerr.New("42725", "operator is not unique: %s", v.OperatorText(name, inputs)).
			WithHint("Could not choose a best candidate operator. You might need to add explicit type casts.").At(position)
	}
}

// operators lists those of a name: PostgreSQL's, those of the database's extensions,
// and the user-defined ones that these don't hide.
func (v *Converter) operators(schema, name string) []*pgdata.Operator {
	var own []*pgdata.Operator
	if v.Operators != nil {
		own = v.Operators.UserOperators(schema, name)
	}
	all := slices.Clip(pgdata.OperatorsNamed(name))
	if schema != "" && schema != catalog.SchemaCatalog {
		all = nil
	}
	for _, o := range pgdata.ExtensionOperators(name) {
		if v.values.Types != nil && v.values.Types.HasExtension(o.Extension) && !v.misses(schema, o.Extension) {
			all = append(all, o)
		}
	}
	for _, o := range own {
		if catalog.WithOperands(all, o.Left, o.Right) == nil {
			all = append(all, o)
		}
	}
	return all
}

func (v *Converter) misses(schema, extension string) bool {
	return v.Misses != nil && v.Misses(schema, extension)
}

// exactOperator finds an operator of exactly the input types, taking an unknown
// side to be of the other side's type.
func exactOperator(all []*pgdata.Operator, inputs []types.OID) *pgdata.Operator {
	left, right := types.OID(0), inputs[len(inputs)-1]
	if len(inputs) == 2 {
		if left = inputs[0]; left == types.Unknown {
			left = right
		} else if right == types.Unknown {
			right = left
		}
	}
	for _, o := range all {
		if o.Left == left && o.Right == right {
			return o
		}
	}
	return nil
}

func (v *Converter) operatorCandidate(o *pgdata.Operator, inputs int) Candidate {
	args := []types.OID{o.Left, o.Right}
	p := pgdata.ProcByOID(o.Proc)
	if p == nil {
		p = v.Operators.OperatorProc(o)
	}
	return Candidate{Proc: p, Op: o, Args: args[len(args)-inputs:]}
}

// OperatorText writes an operator with its operand types, for messages.
func (v *Converter) OperatorText(name string, inputs []types.OID) string {
	if len(inputs) == 1 {
		return name + " " + v.NameOf(inputs[0])
	}
	return v.NameOf(inputs[0]) + " " + name + " " + v.NameOf(inputs[1])
}
