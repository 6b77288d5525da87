package catalog

import (
	"fmt"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// FindOperator is FindEntry for a user-defined operator. left is 0 for a prefix operator.
func FindOperator(r Reader, schema, name string, left, right types.OID) *Entry {
	return FindEntry(r, ClassOperator, schema, fmt.Sprintf("%s(%d,%d)", name, left, right))
}

// Operator describes an entry of ClassOperator.
func (e *Entry) Operator() *pgdata.Operator {
	return &pgdata.Operator{OID: e.OID, Name: Option(e.Options, "name"), Left: e.OIDs[0], Right: e.OIDs[1], Proc: e.OIDs[2], Result: e.OIDs[3]}
}

// FindOperators lists the user-defined operators that a name can mean: in a schema, which may be
// bound, or for "" along the path. An earlier schema hides an operator with the same operands.
func FindOperators(r Reader, path Path, schema, name string) []*pgdata.Operator {
	if _, oid := bound(schema); oid != 0 {
		if e := EntryByOID(r, ClassOperator, oid); e != nil {
			return []*pgdata.Operator{e.Operator()}
		}
		return nil
	}
	overloads := FindEntry(r, ClassOverloads, "", name).OIDs
	if overloads == nil {
		return nil
	}
	schemas := []string{path.schema(schema)}
	if schema == "" {
		schemas = slices.DeleteFunc(slices.Clone(path.schemas()), IsTemporary)
	}
	var out []*pgdata.Operator
	for _, schema := range schemas {
		for _, oid := range overloads {
			e := EntryByOID(r, ClassOperator, oid)
			if e == nil || e.Schema != schema {
				continue
			}
			if o := e.Operator(); WithOperands(out, o.Left, o.Right) == nil {
				out = append(out, o)
			}
		}
	}
	return out
}

// WithOperands returns the first of some operators that has the operand types, or nil.
func WithOperands(all []*pgdata.Operator, left, right types.OID) *pgdata.Operator {
	for _, o := range all {
		if o.Left == left && o.Right == right {
			return o
		}
	}
	return nil
}

// operatorQualifier returns the schema and a dot if the path doesn't lead to an operator, else "".
func (c Classes) operatorQualifier(e *Entry) string {
	o := e.Operator()
	found := WithOperands(slices.Concat(pgdata.OperatorsNamed(o.Name), FindOperators(c.Reader, c.Path, "", o.Name)), o.Left, o.Right)
	if found != nil && found.OID == o.OID {
		return ""
	}
	return c.Quote(e.Schema) + "."
}

// UserOperatorName names a user-defined operator as an expression finds it.
func (c Classes) UserOperatorName(name string, operator uint32) string {
	if e := EntryByOID(c.Reader, ClassOperator, operator); e != nil && c.operatorQualifier(e) != "" {
		return "OPERATOR(" + c.operatorQualifier(e) + name + ")"
	}
	return name
}

// operatorSignature writes a user-defined operator as regoperator does.
func (c Classes) operatorSignature(e *Entry) string {
	o, left := e.Operator(), "NONE"
	if o.Left != 0 {
		left = c.TypeName(o.Left, types.NoTypmod)
	}
	return c.operatorQualifier(e) + o.Name + "(" + left + "," + c.TypeName(o.Right, types.NoTypmod) + ")"
}
