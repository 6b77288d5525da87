package convert

import (
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// hasOrder reports whether values of a type can be sorted, or with equality only compared.
func (v *Converter) hasOrder(t types.OID, equality bool) bool {
	info := v.values.Info(v.values.BaseType(t))
	if info.Elem != 0 && info.OID != types.Int2Vector && info.OID != types.OIDVector {
		return v.hasOrder(info.Elem, equality)
	}
	name := " " + info.Name + " "
	return info.Kind != 'b' || !strings.Contains(unordered, name) || equality && strings.Contains(hashed, name)
}

// NeedEquality refuses types whose values can't be told apart.
func (v *Converter) NeedEquality(t types.OID, position int32) error {
	if v.hasOrder(t, true) {
		return nil
	}
	return sqlerr.New("42883", "could not identify an equality operator for type %s", v.NameOf(t)).At(position)
}

// NeedOrder refuses types whose values can't be sorted.
func (v *Converter) NeedOrder(t types.OID, position int32) error {
	if v.hasOrder(t, false) {
		return nil
	}
	return sqlerr.New("42883", "could not identify an ordering operator for type %s", v.NameOf(t)).
		WithHint("Use an explicit ordering operator or modify the query.").At(position)
}

// unordered are PostgreSQL's types without a class of operators for a btree; hashed are
// those of them that have an equality all the same.
const (
	unordered = " json jsonpath xml point line lseg path box polygon circle txid_snapshot pg_snapshot gtsvector aclitem xid cid refcursor lquery ltxtquery "
	hashed    = " aclitem xid cid "
)
