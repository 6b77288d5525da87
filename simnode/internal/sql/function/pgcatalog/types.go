package pgcatalog

import (
	"cmp"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// layout is how values of a type are stored.
type layout struct {
	length         int16
	byValue        bool
	align, storage byte
	collation      uint32
	isArray        bool
}

func (s *Source) layout(of types.OID) layout {
	if t := pgdata.TypeByOID(of); t != nil {
		return layout{t.Length, t.ByValue, t.Align, t.Storage, t.Collation, t.IsArray}
	}
	r, ok := s.Reader.RelationByOID(of)
	switch {
	case !ok:
		return layout{align: 'i', storage: 'p'}
	case r.Kind == catalog.KindArrayType:
		l := s.layout(r.ElementOf)
		return layout{length: -1, align: alignOfArray(l.align), storage: 'x', collation: l.collation, isArray: true}
	case r.Kind != catalog.KindType || r.Type.Kind == 'c' || r.Type.Kind == 'r' || r.Type.Kind == 'm':
		return layout{length: -1, align: 'd', storage: 'x'}
	case r.Type.Kind == 'd':
		return s.layout(r.Type.Base)
	}
	return layout{length: 4, byValue: true, align: 'i', storage: 'p'} // an enum
}

// HasLongValues reports whether a row could be so long that PostgreSQL stores a part of it
// elsewhere.
func (s *Source) HasLongValues(t *catalog.Table) bool {
	const threshold, header, bytesOfUTF8 = 2032, 32, 4
	size, movable := int32(header), false
	for i := range t.Columns {
		c := &t.Columns[i]
		l := s.layout(c.Type)
		movable = movable || l.storage != 'p'
		switch {
		case l.length > 0:
			size += int32(l.length)
		case c.TypMod >= 4 && (c.Type == types.Varchar || c.Type == types.Bpchar):
			size += (c.TypMod-4)*bytesOfUTF8 + 4
		case c.TypMod >= 4 && c.Type == types.Numeric:
			size += 8 + ((c.TypMod-4)>>16+6)/4*2
		case l.storage != 'p':
			return t.View == nil || t.View.Materialized
		}
	}
	return movable && size > threshold
}

func (s *Source) types(to *rows) error {
	for _, r := range s.relations(catalog.KindTable, catalog.KindView, catalog.KindMaterialized, catalog.KindPartitioned,
		catalog.KindType, catalog.KindArrayType) {
		switch r.Kind {
		case catalog.KindType:
			s.userType(to, r.Type)
		case catalog.KindArrayType:
			if !pgdata.OfExtension(r.OID) {
				s.arrayType(to, r)
			}
		default:
			if r.Table.RowType != 0 {
				if _, ok := s.Reader.RelationByOID(r.Table.RowType); ok {
					continue // it has a descriptor of its own
				}
			}
			s.composite(to, rowType(r.Table), r.OID, r.Table.RowArray, r.Schema, r.Name, r.Table.Owner, nil)
		}
	}
	return nil
}

// codes are the functions of a type, by the first part of their names.
func codes(prefix string) []any {
	return []any{
		"typinput", proc(prefix + "_in"), "typoutput", proc(prefix + "_out"), "typreceive", proc(prefix + "_recv"), "typsend", proc(prefix + "_send"),
	}
}

func (s *Source) composite(to *rows, oid, relation, array uint32, schema, name, owner string, acl catalog.ACL) {
	to.add(append(codes("record"), "oid", oid, "typname", name, "typnamespace", s.schema(schema), "typowner", s.owner(owner),
		"typlen", int16(-1), "typtype", "c", "typcategory", "C", "typisdefined", true, "typdelim", ",", "typrelid", relation,
		"typarray", array, "typalign", "d", "typstorage", "x", "typtypmod", int32(-1), "typacl", s.acl(acl, owner))...)
}

// typeOwner returns the owner of a type. A table's row type belongs to the table's present owner.
func (s *Source) typeOwner(t *catalog.Type) string {
	if t.Table != 0 {
		if r, ok := s.Reader.RelationByOID(t.Table); ok && r.Table != nil {
			return r.Table.Owner
		}
	}
	return t.Owner
}

func (s *Source) userType(to *rows, t *catalog.Type) {
	l := s.layout(t.OID)
	cells := []any{
		"oid", t.OID, "typname", t.Name, "typnamespace", s.schema(t.Schema), "typowner", s.owner(t.Owner), "typlen", l.length,
		"typacl", s.acl(t.ACL, t.Owner), "typbyval", l.byValue, "typtype", letter(t.Kind), "typisdefined", true, "typdelim", ",", "typarray", t.Array,
		"typalign", letter(l.align), "typstorage", letter(l.storage), "typtypmod", int32(-1), "typcollation", l.collation,
	}
	switch t.Kind {
	case 'c':
		s.composite(to, t.OID, cmp.Or(t.Table, t.OID), t.Array, t.Schema, t.Name, s.typeOwner(t), t.ACL)
		return
	case 'b':
		s.amend(to, "typ", t.OID, t.Owner, t.ACL)
		return
	case 'm':
		cells = append(append(cells, codes("multirange")...), "typcategory", "R")
	case 'r':
		cells = append(append(cells, codes("range")...), "typcategory", "R")
	case 'e':
		cells = append(append(cells, codes("enum")...), "typcategory", "E")
	case 'd':
		base := s.functionsOf(t.Base)
		info := types.Env{Types: catalog.NewUserTypes(s.Reader, nil)}.Info(t.Base)
		dims := int32(0)
		if info.Elem != 0 {
			dims = 1
		}
		cells = append(cells, "typinput", proc("domain_in"), "typreceive", proc("domain_recv"), "typoutput", base[0], "typsend", base[1],
			"typcategory", letter(byte(info.Category)), "typnotnull", t.NotNull, "typbasetype", t.Base, "typtypmod", t.TypMod,
			"typndims", dims)
		if t.Default != "" && !strings.EqualFold(t.Default, "null") {
			kept := core.Kept{SQL: t.Default, To: t.Base, TypMod: t.TypMod}
			text, _ := s.write(kept)
			cells = append(cells, "typdefault", text, "typdefaultbin", keepList(kept))
		}
	}
	to.add(cells...)
}

// functionsOf gives the output and the send function of a type.
func (s *Source) functionsOf(of types.OID) [2]types.Datum {
	f := formOf(catalog.SystemTable("pg_type"))
	for _, row := range f.fixed {
		if row[f.at["oid"]] == of {
			return [2]types.Datum{row[f.at["typoutput"]], row[f.at["typsend"]]}
		}
	}
	prefix := "array"
	if r, ok := s.Reader.RelationByOID(of); ok && r.Kind == catalog.KindType {
		switch r.Type.Kind {
		case 'e':
			prefix = "enum"
		case 'c':
			prefix = "record"
		case 'd':
			return s.functionsOf(r.Type.Base)
		}
	}
	return [2]types.Datum{proc(prefix + "_out"), proc(prefix + "_send")}
}

func (s *Source) arrayType(to *rows, r *catalog.Relation) {
	l := s.layout(r.OID)
	owner := ""
	if of, ok := s.Reader.RelationByOID(r.ElementOf); ok {
		switch {
		case of.Type != nil:
			owner = s.typeOwner(of.Type)
		case of.Table != nil:
			owner = of.Table.Owner
		}
	}
	to.add(append(codes("array"), "oid", r.OID, "typname", r.Name, "typnamespace", s.schema(r.Schema), "typowner", s.owner(owner),
		"typlen", int16(-1), "typtype", "b", "typcategory", "A", "typisdefined", true, "typdelim", ",",
		"typsubscript", proc("array_subscript_handler"), "typelem", r.ElementOf, "typanalyze", proc("array_typanalyze"),
		"typalign", letter(l.align), "typstorage", "x", "typtypmod", int32(-1), "typcollation", l.collation)...)
}

func (s *Source) enums(to *rows) error {
	for _, r := range s.relations(catalog.KindType) {
		for i, l := range r.Type.Labels {
			to.add("oid", derived(r.OID, i), "enumtypid", r.OID, "enumsortorder", l.Order, "enumlabel", l.Label)
		}
	}
	return nil
}

// languages by the names that functions give them.
func languageOf(name string) uint32 {
	return pgdata.NamesOf("pg_language").ByName[strings.ToLower(name)]
}

func (s *Source) functions(to *rows) error {
	s.builtinACLs(to)
	for _, f := range catalog.AuroraFunctions(s.Reader) {
		s.function(to, f)
	}
	for _, r := range s.relations(catalog.KindFunctions) {
		for _, f := range r.Functions.All {
			if pgdata.OfExtension(f.OID) {
				s.amend(to, "pro", f.OID, f.Owner, f.ACL)
			} else {
				s.function(to, f)
			}
		}
	}
	return nil
}

func (s *Source) aggregates(to *rows) error {
	for _, r := range s.relations(catalog.KindFunctions) {
		for _, f := range r.Functions.All {
			if a := f.Aggregate; a != nil {
				to.add("aggfnoid", s.regproc(f.OID), "aggkind", "n", "aggtransfn", s.regproc(a.Transition), "aggfinalfn", s.regproc(a.Final),
					"aggfinalextra", a.FinalExtra, "aggfinalmodify", "r", "aggmfinalmodify", "r", "aggtranstype", a.State, "agginitval", initial(a))
			}
		}
	}
	return nil
}

// regproc is procOf for functions that users made too.
func (s *Source) regproc(oid uint32) types.Object {
	if _, ok := catalog.FunctionByOID(s.Reader, oid); ok {
		return types.Object{Of: types.RegprocOID, OID: oid, Name: s.ObjectName(types.RegprocOID, oid)}
	}
	return procOf(oid)
}

func initial(a *catalog.Aggregate) types.Datum {
	if a.Initial == nil {
		return nil
	}
	return *a.Initial
}

func (s *Source) function(to *rows, f *catalog.Function) {
	expected := f.Rows
	if f.ReturnsSet {
		expected = cmp.Or(expected, 1000)
	}
	cells := []any{
		"oid", f.OID, "proname", f.Name, "pronamespace", s.schema(f.Schema), "proowner", s.owner(f.Owner), "prolang", languageOf(f.Language),
		"procost", cmp.Or(f.Cost, 100), "prorows", expected, "provariadic", f.Variadic, "prokind", letter(f.Kind), "proisstrict", f.Strict,
		"proretset", f.ReturnsSet, "provolatile", letter(f.Volatility), "proparallel", letter(cmp.Or(f.Parallel, 'u')),
		"proacl", s.acl(f.ACL, f.Owner), "prosecdef", f.Definer, "proleakproof", f.Leakproof, "pronargs", int16(len(f.Args)),
		"pronargdefaults", int16(len(f.Defaults)), "prorettype", f.Result, "proargtypes", types.NewVector(types.OidOID, datums(f.Args)),
		"proargdefaults", keepArgumentDefaults(f), "prosrc", s.BodyText(f),
	}
	if f.AllArgs != nil && strings.Trim(f.Modes, "i") != "" {
		modes := make([]types.Datum, len(f.Modes))
		for i := range f.Modes {
			modes[i] = f.Modes[i : i+1]
		}
		cells = append(cells, "proallargtypes", types.NewArray(types.OidOID, datums(f.AllArgs)), "proargmodes", types.NewArray(types.CharOID, modes))
	}
	if strings.Join(f.Names, "") != "" {
		cells = append(cells, "proargnames", types.NewArray(types.Text, datums(f.Names)))
	}
	if f.ConstructsRange() {
		cells = append(cells, "prolang", languageOf("internal"), "prosrc", strings.TrimPrefix(f.Source, catalog.Unwritten), "procost", float32(1), "proparallel", "s")
	}
	if len(f.Settings) > 0 {
		cells = append(cells, "proconfig", types.NewArray(types.Text, datums(f.Settings)))
	}
	to.add(cells...)
}

// alignOfArray is that of the elements, at least that of an integer.
func alignOfArray(elem byte) byte {
	if elem == 'd' {
		return 'd'
	}
	return 'i'
}

func (s *Source) ranges(to *rows) error {
	for _, r := range s.relations(catalog.KindType) {
		if t := r.Type; t.Kind == 'r' {
			to.add("rngtypid", t.OID, "rngmultitypid", t.Multirange, "rngsubtype", t.Base, "rngsubopc", classFor(btreeMethod, t.Base, s), "rngcollation", s.layout(t.Base).collation)
		}
	}
	return nil
}
