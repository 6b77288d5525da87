package convert

import (
	"cmp"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// CanCoerce reports whether a value of one type may become another's in a context
// that allows casts of kind least or freer. An Unknown literal may become
// anything.
func (v *Converter) CanCoerce(from, to types.OID, least types.Coercion) bool {
	if from == to || from == types.Unknown || to == types.Any {
		return true
	}
	if IsPolymorphic(to) {
		return v.takesPolymorphic(to, from)
	}
	return v.values.CastKind(from, to) >= least || v.userCast(from, to, least) != nil
}

// Coerce converts e to type to, or fails with what the caller says. The modifier
// is not applied; see CoerceTypMod.
func (v *Converter) Coerce(e tree.Expr, to types.OID, least types.Coercion, position int32) (tree.Expr, error) {
	from := e.Type()
	if from == to || to == types.Any && from != types.Unknown {
		return e, nil
	}
	if _, param := e.(*tree.Param); least == types.Explicit && v.values.IsDomain(to) && !(param && from == types.Unknown) {
		if x, ok, err := v.castToDomain(e, v.values.User(to), position); ok {
			return x, err
		}
	}
	if from == types.Unknown {
		return v.SettleUnknown(e, to, position)
	}
	if !v.CanCoerce(from, to, least) {
		return nil, sqlerr.New("42846", "cannot cast type %s to %s", v.NameOf(from), v.NameOf(to)).At(position)
	}
	if apply := v.userCast(from, to, least); apply != nil {
		return apply(e)
	}
	if row, ok := e.(*tree.Row); ok && from == types.RecordOID {
		return v.coerceRow(row, to, least, position)
	}
	return &tree.Cast{To: to, TypMod: types.NoTypmod, Arg: e, Explicit: least == types.Explicit}, nil
}

// castToDomain writes out an explicit cast by way of the base type, so that a value is cut to the
// domain's length and not refused. ok is false if an ordinary cast does the same.
func (v *Converter) castToDomain(e tree.Expr, t *types.UserType, position int32) (x tree.Expr, ok bool, err error) {
	if e.Type() != types.Unknown && (t.TypMod < 0 || !v.CanCoerce(e.Type(), t.Base, types.Explicit)) {
		return nil, false, nil
	}
	if x, err = v.Coerce(e, t.Base, types.Explicit, position); err != nil {
		return nil, true, err
	}
	switch cmp.Or(v.values.Elem(t.Base), t.Base) {
	case types.Varchar, types.Bpchar, types.Bit, types.Varbit:
		x = CoerceTypMod(x, t.TypMod, true)
	default:
		if e.Type() != types.Unknown {
			return nil, false, nil
		}
	}
	return &tree.Cast{To: t.OID, TypMod: types.NoTypmod, Arg: x, Explicit: true}, true, nil
}

// coerceRow makes a composite of ROW(…), field by field.
func (v *Converter) coerceRow(row *tree.Row, to types.OID, least types.Coercion, position int32) (tree.Expr, error) {
	if base := v.values.BaseType(to); base != to {
		x, err := v.coerceRow(row, base, least, position)
		return &tree.Cast{To: to, TypMod: types.NoTypmod, Arg: x, Explicit: least == types.Explicit}, err
	}
	t := v.values.User(to)
	if t == nil || t.Kind != 'c' {
		return &tree.Cast{To: to, TypMod: types.NoTypmod, Arg: row, Explicit: least == types.Explicit}, nil
	}
	if len(row.Items) != len(t.Fields) {
		many := "Input has too many columns."
		if len(row.Items) < len(t.Fields) {
			many = "Input has too few columns."
		}
		return nil, sqlerr.New("42846", "cannot cast type record to %s", v.NameOf(to)).WithDetail("%s", many).At(position)
	}
	out := &tree.Row{T: to, Fields: t.Fields}
	for i, f := range t.Fields {
		item, at := row.Items[i], position
		if written, ok := row.Untyped[i]; ok {
			item, at = &tree.Const{T: types.Unknown, Value: item.(*tree.Const).Value}, written
		}
		x, err := v.Coerce(item, f.Type, least, at)
		if err != nil {
			return nil, err
		}
		out.Items = append(out.Items, CoerceTypMod(x, f.TypMod, least == types.Explicit))
	}
	return out, nil
}

// SettleUnknown gives a literal or parameter of unknown type the type to.
func (v *Converter) SettleUnknown(e tree.Expr, to types.OID, position int32) (tree.Expr, error) {
	if to == types.Any {
		return e, nil
	}
	if c, ok := e.(*tree.Const); ok && v.values.IsDomain(to) { // its checks belong to the run
		x, err := v.SettleUnknown(c, v.values.BaseType(to), position)
		return &tree.Cast{To: to, TypMod: types.NoTypmod, Arg: x}, err
	}
	switch e := e.(type) {
	case *tree.Param:
		return v.settle(e, to, position)
	case *tree.Const:
		if e.Value == nil {
			return &tree.Const{T: to}, nil
		}
		value, err := types.ParseTextIn(to, types.NoTypmod, e.Value.(string), v.values)
		if err != nil {
			return nil, sqlerr.Placed(err, position)
		}
		if oid := descriptorIn(value); oid >= catalog.FirstUserOID {
			v.Classes = append(v.Classes, oid)
			if v.ClassAt != nil {
				v.ClassAt(position, oid)
			}
		}
		if to >= catalog.FirstUserOID {
			v.Classes = append(v.Classes, to)
		}
		if to == types.RegdictionaryOID && e.Value == "unaccent" && v.misses("", "unaccent") {
			return nil, sqlerr.New("42704", "text search dictionary \"unaccent\" does not exist").At(position)
		}
		if v.LiteralAt != nil {
			v.LiteralAt(position, e.Value.(string), to, value)
		}
		return &tree.Const{T: to, Value: value}, nil
	default:
		return &tree.Cast{To: to, TypMod: types.NoTypmod, Arg: e}, nil
	}
}

// CoerceTypMod makes e's values obey a type modifier.
func CoerceTypMod(e tree.Expr, typmod int32, explicit bool) tree.Expr {
	if typmod < 0 || tree.TypmodOf(e) == typmod {
		return e
	}
	if c, ok := e.(*tree.Cast); ok && c.TypMod < 0 && c.Explicit == explicit {
		return &tree.Cast{To: c.To, TypMod: typmod, Arg: c.Arg, Explicit: explicit}
	}
	return &tree.Cast{To: e.Type(), TypMod: typmod, Arg: e, Explicit: explicit}
}

// Boolean coerces the argument of a clause or construct such as WHERE.
func (v *Converter) Boolean(e tree.Expr, construct string, where ast.Expr) (tree.Expr, error) {
	return v.Specific(e, types.Bool, construct, where)
}

// Specific coerces to the one type that a construct takes.
func (v *Converter) Specific(e tree.Expr, to types.OID, construct string, where ast.Expr) (tree.Expr, error) {
	position := ast.Locate(where)
	if !v.CanCoerce(e.Type(), to, types.Assignment) {
		return nil, sqlerr.New("42804", "argument of %s must be type %s, not type %s",
			construct, v.NameOf(to), v.NameOf(e.Type())).At(position)
	}
	return v.Coerce(e, to, types.Assignment, position)
}

// Assign coerces e for storage in a column.
func (v *Converter) Assign(e tree.Expr, to types.OID, typmod int32, column string, where ast.Expr) (tree.Expr, error) {
	position := ast.Locate(where)
	if !v.CanCoerce(e.Type(), to, types.Assignment) {
		return nil, sqlerr.New("42804", "column \"%s\" is of type %s but expression is of type %s",
			column, v.NameOf(to), v.NameOf(e.Type())).
			WithHint("You will need to rewrite or cast the expression.").At(position).From("transformAssignedExpr")
	}
	out, err := v.Coerce(e, to, types.Assignment, position)
	if err != nil {
		return nil, err
	}
	return CoerceTypMod(out, typmod, false), nil
}

// CommonType picks the type of a construct with several inputs (manual 10.5).
func (v *Converter) CommonType(construct string, es []tree.Expr, where []ast.Expr) (types.OID, error) {
	picked := es[0].Type()
	same := true
	for _, e := range es[1:] {
		same = same && e.Type() == picked
	}
	if same && picked != types.Unknown {
		return picked, nil
	}
	best := v.values.Info(v.values.BaseType(picked))
	for i, e := range es[1:] {
		t := v.values.BaseType(e.Type())
		if t == types.Unknown || t == best.OID {
			continue
		}
		next := v.values.Info(t)
		switch {
		case best.OID == types.Unknown:
			best = next
		case next.Category != best.Category:
			return 0, sqlerr.New("42804", "%s types %s and %s cannot be matched",
				construct, v.NameOf(best.OID), v.NameOf(t)).At(ast.Locate(where[i+1]))
		case !best.Preferred && v.CanCoerce(best.OID, t, types.Implicit) && !v.CanCoerce(t, best.OID, types.Implicit):
			best = next
		}
	}
	if best.OID == types.Unknown {
		return types.Text, nil
	}
	return best.OID, nil
}

// Common coerces several inputs of a construct to one type.
func (v *Converter) Common(construct string, es []tree.Expr, where []ast.Expr) (types.OID, []tree.Expr, error) {
	t, err := v.CommonType(construct, es, where)
	if err != nil {
		return 0, nil, err
	}
	out := make([]tree.Expr, len(es))
	for i, e := range es {
		if out[i], err = v.ToCommon(construct, e, t, where[i]); err != nil {
			return 0, nil, err
		}
	}
	return t, out, nil
}

// ToCommon coerces one input of a construct to the common type.
func (v *Converter) ToCommon(construct string, e tree.Expr, t types.OID, where ast.Expr) (tree.Expr, error) {
	position := ast.Locate(where)
	if !v.CanCoerce(e.Type(), t, types.Implicit) {
		return nil, sqlerr.New("42846", "%s could not convert type %s to %s",
			construct, v.NameOf(e.Type()), v.NameOf(t)).At(position)
	}
	return v.Coerce(e, t, types.Implicit, position)
}

// descriptorIn gives the OID in a regclass or a regconfig, 0 for any other value.
func descriptorIn(value types.Datum) uint32 {
	if o, ok := value.(types.Object); ok && o.Of == types.RegconfigOID {
		return o.OID
	}
	c, _ := value.(types.Regclass)
	return c.OID
}
