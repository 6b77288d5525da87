package analyze

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/convert"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// UserOperators implements convert.UserOperators.
func (a *analyzer) UserOperators(schema, name string) []*pgdata.Operator {
	if a.Catalog == nil {
		return nil
	}
	return catalog.FindOperators(a.Catalog, a.Path, schema, name)
}

// OperatorProc implements convert.UserOperators.
func (a *analyzer) OperatorProc(o *pgdata.Operator) *pgdata.Proc {
	f, ok := catalog.FunctionByOID(a.Catalog, o.Proc)
	if !ok { // a concurrent transaction has dropped it; a call is refused for its lack of code
		return &pgdata.Proc{Name: o.Name, Source: catalog.Unwritten, Result: o.Result}
	}
	if a.functions == nil {
		a.functions = map[*pgdata.Proc]*catalog.Function{}
	}
	a.functions[&f.Proc] = f
	return &f.Proc
}

// missesExtension implements convert.Converter.Misses.
func (a *analyzer) missesExtension(schema, extension string) bool {
	isStored := !a.FollowsPath && !a.IsDefinition
	if isStored && schema != catalog.SchemaCatalog { // the extension's schema may have been renamed since
		return false
	}
	switch x := catalog.FindExtension(a.Catalog, extension); {
	case x == nil:
		return false
	case schema != "":
		return x.Schema != schema
	default:
		return !slices.Contains(a.Path.Permanent(a.Catalog), x.Schema)
	}
}

// operator picks the operator for some operand types.
func (a *analyzer) operator(schema, name string, inputs []types.OID, position int32) (convert.Candidate, error) {
	c, err := a.Operator(schema, name, inputs, position)
	if err != nil && schema != "" {
		return c, cmp.Or(sqlerr.Placed(catalog.CheckSchema(a.Catalog, schema), position), err)
	}
	if tell := a.PassedOver; tell != nil && err == nil {
		defer a.elsewhere(a.Path, a.frozen)()
		if stored, err := a.Operator(schema, name, inputs, position); err != nil || stored.Op.OID != c.Op.OID {
			tell()
		}
	}
	return c, err
}

func isUserDefined(o *pgdata.Operator) bool {
	return o.OID >= catalog.FirstUserOID && !pgdata.OfExtension(o.OID)
}

// noteOperator marks a call as that of an operator.
func (s *scope) noteOperator(call *tree.Call, o *pgdata.Operator, position int32) {
	if !isUserDefined(o) {
		call.Op = o.Name
		return
	}
	call.Custom = &tree.Operator{Name: o.Name, OID: o.OID}
	if s.Classes = append(s.Classes, o.OID); s.Found != nil {
		s.Found(position, catalog.EntryByOID(s.Catalog, catalog.ClassOperator, o.OID).Schema, o.OID)
	}
}

func isCustom(e tree.Expr) bool {
	call, ok := e.(*tree.Call)
	return ok && call.Custom != nil
}
