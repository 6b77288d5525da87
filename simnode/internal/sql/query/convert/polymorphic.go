package convert

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// A polymorphic type stands for others: those of the first family for one element type
// that all arguments agree on, those of the second for one that all can become (manual
// 38.2.5).

// IsSimplePolymorphic reports whether a type is of anyelement's family.
func IsSimplePolymorphic(t types.OID) bool {
	switch t {
	case types.AnyElement, types.AnyArray, types.AnyNonArray, types.AnyEnum, types.AnyRange, types.AnyMultirange:
		return true
	}
	return false
}

// IsCompatiblePolymorphic reports whether a type is of anycompatible's family.
func IsCompatiblePolymorphic(t types.OID) bool {
	switch t {
	case types.AnyCompatible, types.AnyCompatibleArray, types.AnyCompatibleNonArray, types.AnyCompatibleRange, types.AnyCompatibleMultirange:
		return true
	}
	return false
}

// IsPolymorphic reports whether a type stands for others.
func IsPolymorphic(t types.OID) bool { return IsSimplePolymorphic(t) || IsCompatiblePolymorphic(t) }

// takesPolymorphic reports whether a parameter of a polymorphic type takes a type, looked
// at alone.
func (v *Converter) takesPolymorphic(param, t types.OID) bool {
	info := v.values.Info(v.values.BaseType(t))
	switch param {
	case types.AnyArray, types.AnyCompatibleArray:
		return info.Elem != 0
	case types.AnyNonArray, types.AnyCompatibleNonArray:
		return info.Elem == 0
	case types.AnyEnum:
		return info.Kind == 'e'
	case types.AnyRange, types.AnyCompatibleRange:
		return info.Kind == 'r'
	case types.AnyMultirange, types.AnyCompatibleMultirange:
		return info.Kind == 'm'
	}
	return true
}

// element gives the element type that an argument of a polymorphic type speaks for.
func (v *Converter) element(param, t types.OID) types.OID {
	base := v.values.BaseType(t)
	switch param {
	case types.AnyArray, types.AnyCompatibleArray:
		return v.values.Info(base).Elem
	case types.AnyRange, types.AnyCompatibleRange:
		if user := v.values.User(base); user != nil && user.Kind == 'r' {
			return user.Base
		}
		return types.Subtype(base)
	case types.AnyMultirange, types.AnyCompatibleMultirange:
		return types.Subtype(types.Subtype(base))
	}
	return t
}

// Concrete gives what a polymorphic type stands for with an element type; 0 if there is
// no such type.
func (v *Converter) Concrete(t, elem types.OID) types.OID {
	switch t {
	case types.AnyArray, types.AnyCompatibleArray:
		return v.values.Info(elem).Array
	case types.AnyRange, types.AnyCompatibleRange:
		return types.RangeOf(elem)
	case types.AnyMultirange, types.AnyCompatibleMultirange:
		return types.MultirangeOf(types.RangeOf(elem))
	}
	return elem
}

// Unpolymorph replaces the polymorphic types among the declared ones of a call and its
// result. ok is false if the inputs don't agree.
func (v *Converter) Unpolymorph(declared []types.OID, result types.OID, inputs []types.OID) (args []types.OID, out types.OID, ok bool) {
	if !IsPolymorphic(result) && !slices.ContainsFunc(declared, IsPolymorphic) {
		return declared, result, true
	}
	simple, compatible, ok := v.Elements(declared, inputs)
	if !ok || simple == 0 && slices.ContainsFunc(declared, IsSimplePolymorphic) {
		return nil, 0, false
	}
	replace := func(t types.OID) types.OID {
		for i, in := range inputs { // several range types may share a subtype
			if t == types.AnyRange && declared[i] == t && in != types.Unknown {
				return v.values.BaseType(in)
			}
		}
		switch {
		case IsSimplePolymorphic(t) && simple != 0:
			return v.Concrete(t, simple)
		case IsCompatiblePolymorphic(t):
			return v.Concrete(t, compatible)
		}
		return t
	}
	args = make([]types.OID, len(declared))
	for i, t := range declared {
		if args[i] = replace(t); args[i] == 0 {
			return nil, 0, false
		}
	}
	out = replace(result)
	return args, out, out != 0
}

// Elements finds the element types of both families; simple is 0 if all inputs are
// unknown.
func (v *Converter) Elements(declared, inputs []types.OID) (simple, compatible types.OID, ok bool) {
	var all []tree.Expr
	for i, t := range declared {
		in := inputs[i]
		switch {
		case !IsPolymorphic(t) || in == types.Unknown:
			continue
		case !v.takesPolymorphic(t, in):
			return 0, 0, false
		case IsCompatiblePolymorphic(t):
			all = append(all, &tree.Const{T: v.element(t, in)})
		default:
			elem := v.element(t, in)
			if simple != 0 && simple != elem {
				return 0, 0, false
			}
			simple = elem
		}
	}
	compatible = types.Text
	if len(all) > 0 {
		var err error
		if compatible, err = v.CommonType("", all, make([]ast.Expr, len(all))); err != nil {
			return 0, 0, false
		}
		for _, e := range all {
			if !v.CanCoerce(e.Type(), compatible, types.Implicit) {
				return 0, 0, false
			}
		}
	}
	return simple, compatible, true
}

// ErrPolymorphic is the error of a call whose inputs settle no polymorphic type.
func (v *Converter) ErrPolymorphic(declared, inputs []types.OID) error {
	simple, compatible, _ := v.Elements(declared, inputs)
	if elem := cmp.Or(simple, compatible); v.values.Elem(elem) != 0 {
		return sqlerr.New("42704", "could not find array type for data type %s", v.NameOf(elem))
	}
	return sqlerr.New("42804", "could not determine polymorphic type because input has type unknown")
}
