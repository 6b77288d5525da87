package pgdata

import "sync"

// Type is a row of pg_type.
type Type struct {
	OID       OID
	Name      string
	Length    int16 // typlen: -1 varies, -2 is a C string
	ByValue   bool
	Kind      byte // typtype: b base, c composite, d domain, e enum, m multirange, p pseudo, r range
	Category  byte
	Preferred bool
	Delimiter byte // between the elements of an array
	Relation  OID  // of a composite type
	Element   OID  // of an array, or of a type that can be subscripted like name and point
	Array     OID  // the type of arrays of this one; 0 for none
	Align     byte
	Storage   byte
	Collation OID
	Subtype   OID // of a range; of a multirange its range
	// IsArray says that values are true arrays, which Element alone doesn't.
	IsArray bool
}

type typeTable struct {
	all    []*Type
	byOID  map[OID]*Type
	byName map[string]*Type
}

var typesOnce = sync.OnceValue(func() *typeTable {
	t := &typeTable{byOID: map[OID]*Type{}, byName: map[string]*Type{}}
	lines("types", 16, func(l line) {
		x := l.dataType()
		t.all = append(t.all, x)
		t.byOID[x.OID], t.byName[x.Name] = x, x
	})
	return t
})

func (l line) dataType() *Type {
	return &Type{
		OID: l.oid(0), Name: l[1], Length: int16(l.int(2)), ByValue: l.bool(3), Kind: l.letter(4),
		Category: l.letter(5), Preferred: l.bool(6), Delimiter: l.letter(7), Relation: l.oid(8),
		Element: l.oid(9), Array: l.oid(10), Align: l.letter(11), Storage: l.letter(12),
		Collation: l.oid(13), Subtype: l.oid(14), IsArray: l.bool(15),
	}
}

// Types lists all types by OID. The result must not be changed.
func Types() []*Type { return typesOnce().all }

// TypeByOID finds a type, those of extensions too; nil if there is none.
func TypeByOID(oid OID) *Type {
	if OfExtension(oid) {
		return extensionsOnce().types[oid]
	}
	return typesOnce().byOID[oid]
}

// TypeByName finds a type by its name in pg_type, such as int4 or _text; nil if
// PostgreSQL has none.
func TypeByName(name string) *Type { return typesOnce().byName[name] }
