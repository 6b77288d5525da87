package catalog

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Type is a type that a user made.
type Type struct {
	OID        uint32
	Schema     string
	Name       string
	Owner      string // a role, as in Table
	Kind       byte   // as pg_type.typtype: e enum, d domain, c composite, r range, b of an extension
	Array      uint32 // the type of its arrays
	Labels     []types.Enum
	Added      []float32 `json:",omitempty"` // the orders of the labels from ADD VALUE, the oldest first
	Base       types.OID // of a domain or a range
	TypMod     int32
	NotNull    bool          `json:",omitempty"`
	Default    string        `json:",omitempty"` // SQL
	Checks     []Check       `json:",omitempty"`
	Fields     []types.Field `json:",omitempty"` // of a composite type
	ACL        ACL           `json:",omitzero"`
	Multirange uint32        `json:",omitempty"` // a range's multirange type, of Kind m, which only the catalogs know
	// Table is whose rows the type is of: its columns are the fields then.
	Table   uint32 `json:",omitempty"`
	Comment string `json:",omitempty"`
	// NotNullConstraint names NotNull, from version 17 on.
	NotNullConstraint NotNullConstraint `json:",omitzero"`
}

// HasConstraint reports whether a constraint of a domain has a name.
func (t *Type) HasConstraint(name string) bool {
	return t.NotNullConstraint.Is(name) || slices.ContainsFunc(t.Checks, func(c Check) bool { return c.Name == name })
}

// Relation is the type's row in the system table.
func (t *Type) Relation() *Relation {
	return &Relation{OID: t.OID, Schema: t.Schema, Name: t.Name, Kind: KindType, Type: t}
}

// Extension is an extension that CREATE EXTENSION has made known.
type Extension struct {
	Owner   string `json:",omitempty"`
	OID     uint32
	Name    string
	Schema  string
	Version string
	// Members are the functions, types and views that it has brought.
	Members []uint32 `json:",omitempty"`
	Comment string   `json:",omitempty"`
}

// Relation is the extension's row in the system table.
func (x *Extension) Relation() *Relation {
	return &Relation{OID: x.OID, Name: x.Name, Kind: KindExtension, Extension: x}
}

// FindExtension finds an extension by its name; nil if the database doesn't have it.
func FindExtension(r Reader, name string) *Extension {
	if rel, ok := r.RelationByName(Space("", KindExtension), name); ok {
		return rel.Extension
	}
	return nil
}

// ExtensionClass names an extension's operator class as the path finds it; "" for any other class.
func (c Classes) ExtensionClass(name string) string {
	for _, def := range pgdata.Extensions() {
		x := FindExtension(c.Reader, def.Name)
		if x == nil || !slices.ContainsFunc(def.OpClasses, func(class *pgdata.OpClass) bool { return class.Name == name }) {
			continue
		}
		if slices.Contains(c.Path.schemas(), x.Schema) {
			return name
		}
		return c.Quote(x.Schema) + "." + name
	}
	return ""
}

// FindType finds a type that a user made by its name.
func FindType(r Reader, path Path, schema, name string) (types.OID, bool) {
	if rel, ok := path.findIn(r, KindType, schema, name); ok {
		return rel.OID, true
	}
	return 0, false
}

// findIn finds something of a kind that has a space of its own, as Lookup does.
func (p Path) findIn(r Reader, kind Kind, schema, name string) (*Relation, bool) {
	if _, oid := bound(schema); oid != 0 {
		rel, ok := r.RelationByOID(oid)
		return rel, ok && Space("", rel.Kind) == Space("", kind)
	}
	if schema != "" {
		return r.RelationByName(Space(p.schema(schema), kind), name)
	}
	for _, schema := range p.schemas() {
		if rel, ok := r.RelationByName(Space(schema, kind), name); ok {
			return rel, true
		}
	}
	return nil, false
}

// UserTypes finds the types that users made, for package types. It remembers what it has
// found until Reset, and belongs to one goroutine.
type UserTypes struct {
	reader Reader
	path   Path
	known  map[types.OID]*types.UserType
	// Check looks at a value of a domain, which may be NULL, by the rules of that domain and
	// of those that it is made of; nil takes all.
	Check func(t *Type, d types.Datum) error
}

var _ types.UserTypes = (*UserTypes)(nil)

// NewUserTypes makes the types that r sees known. Domains take all values.
func NewUserTypes(r Reader, path Path) *UserTypes { return &UserTypes{reader: r, path: path} }

// Reset makes the types those that r sees; names are written as by path.
func (u *UserTypes) Reset(r Reader, path Path) { u.reader, u.path, u.known = r, path, nil }

// Reader gives what Reset has set.
func (u *UserTypes) Reader() Reader { return u.reader }

// UserType implements types.UserTypes.
func (u *UserTypes) UserType(oid types.OID) (*types.UserType, bool) {
	if t, ok := u.known[oid]; ok {
		return t, t != nil
	}
	t := u.find(oid)
	if u.known == nil {
		u.known = map[types.OID]*types.UserType{}
	}
	u.known[oid] = t
	return t, t != nil
}

// Detach returns some types, and all that they are made of, in a form that needs no reader and
// is safe for concurrent use. Its domains must take all values.
func (u *UserTypes) Detach(oids []types.OID) types.UserTypes {
	out := detachedTypes{}
	for i := 0; i < len(oids); i++ {
		if _, had := out[oids[i]]; had || oids[i] < FirstUserOID {
			continue
		}
		if t, ok := u.UserType(oids[i]); ok {
			out[oids[i]], oids = t, append(oids, t.Base, t.Elem, t.Array)
			for _, f := range t.Fields {
				oids = append(oids, f.Type)
			}
		}
	}
	return out
}

type detachedTypes map[types.OID]*types.UserType

func (d detachedTypes) UserType(oid types.OID) (*types.UserType, bool) {
	t, ok := d[oid]
	return t, ok
}

func (detachedTypes) HasExtension(string) bool { return false }

// HasExtension implements types.UserTypes.
func (u *UserTypes) HasExtension(name string) bool { return FindExtension(u.reader, name) != nil }

func (u *UserTypes) find(oid types.OID) *types.UserType {
	rel, ok := u.reader.RelationByOID(oid)
	if !ok {
		return nil
	}
	switch rel.Kind {
	case KindArrayType:
		elem, ok := u.UserType(rel.ElementOf)
		if !ok {
			return nil
		}
		return &types.UserType{
			OID: oid, Name: rel.Name, SQLName: elem.SQLName + "[]", Length: -1, Category: types.CategoryArray, Kind: 'b', Elem: elem.OID,
		}
	case KindType:
		return u.describe(rel.Type)
	}
	return nil
}

func (u *UserTypes) describe(t *Type) *types.UserType {
	out := &types.UserType{
		OID: t.OID, Name: t.Name, SQLName: u.path.TypeName(u.reader, t), Length: -1, Category: types.CategoryUser, Kind: t.Kind, Array: t.Array,
		Labels: t.Labels, Base: t.Base, TypMod: t.TypMod, Fields: t.Fields,
	}
	switch t.Kind {
	case 'e':
		out.Length, out.Category, out.Uncommitted = 4, types.CategoryEnum, u.uncommitted(t)
	case 'r':
		out.Category = 'R'
	case 'c':
		out.Category = 'C'
		if rel, ok := u.reader.RelationByOID(t.Table); ok && t.Table != 0 {
			out.Fields = rel.Table.Fields()
		}
	case 'd':
		checked := t.NotNull || len(t.Checks) > 0
		if over, ok := u.UserType(t.Base); ok && over.Kind == 'd' {
			out.Base, out.TypMod = over.Base, over.TypMod
			checked = checked || over.Check != nil
		}
		base := types.Env{Types: u}.Info(out.Base)
		out.Length, out.Category = base.Length, base.Category
		if u.Check != nil && checked {
			out.Check = func(d types.Datum) error { return u.Check(t, d) }
		}
	}
	return out
}

// TypeName writes the name of a type as SQL would, with its schema if the path doesn't
// lead to it.
func (p Path) TypeName(r Reader, t *Type) string {
	name := quoteIn(r, t.Name)
	if oid, ok := FindType(r, p, "", t.Name); ok && oid == t.OID {
		return name
	}
	return quoteIn(r, t.Schema) + "." + name
}

// Fields gives the columns as the fields of the table's row type.
func (t *Table) Fields() []types.Field {
	out := make([]types.Field, len(t.Columns))
	for i, c := range t.Columns {
		out[i] = types.Field{Name: c.Name, Type: c.Type, TypMod: c.TypMod, Collation: t.Collation(i)}
	}
	if t.system == KindTable {
		return out[:len(out)-1] // without tableoid
	}
	return out
}

// RowTypes gives the descriptors of the type of a table's rows and of that of its arrays;
// none if the table has no such types.
func (t *Table) RowTypes(r Reader) []*Relation {
	if t.RowType == 0 {
		return nil
	}
	row := &Type{OID: t.RowType, Schema: t.Schema, Name: t.Name, Owner: t.Owner, Kind: 'c', Array: t.RowArray, TypMod: types.NoTypmod, Table: t.OID}
	return []*Relation{row.Relation(), ArrayType(r, row)}
}

// ArrayType gives the descriptor of the type of a type's arrays. Its name is as PostgreSQL
// chooses it.
func ArrayType(r Reader, of *Type) *Relation {
	name := clip("_"+of.Name, maxIdentifierSize)
	for {
		rel, taken := r.RelationByName(Space(of.Schema, KindArrayType), name)
		if !taken || rel.OID == of.Array {
			break
		}
		name = clip("_"+name, maxIdentifierSize)
	}
	return &Relation{OID: of.Array, Schema: of.Schema, Name: name, Kind: KindArrayType, ElementOf: of.OID}
}

// qualifier returns the schema of an extension with a dot, "" if the path has it.
func (c Classes) qualifier(extension string) string {
	if x := FindExtension(c.Reader, extension); x != nil && !slices.Contains(c.Path.schemas(), x.Schema) {
		return c.Quote(x.Schema) + "."
	}
	return ""
}

// supportType names a type that only the indexes of an extension use.
func (c Classes) supportType(oid uint32) string {
	switch x, t := pgdata.Supported(oid), pgdata.TypeByOID(oid); {
	case x == "" || t == nil:
		return "???"
	case t.IsArray:
		return c.supportType(t.Element) + "[]"
	default:
		return c.qualifier(x) + t.Name
	}
}

// uncommitted returns the orders of the labels that the reader has added to an enum, if it is a
// transaction.
func (u *UserTypes) uncommitted(t *Type) []float32 {
	tx, ok := u.reader.(interface{ CommittedRelation(oid uint32) *Relation })
	if !ok || len(t.Added) == 0 {
		return nil
	}
	if rel := tx.CommittedRelation(t.OID); rel != nil {
		return t.Added[min(len(rel.Type.Added), len(t.Added)):]
	}
	if ServerVersion(u.reader) >= pgdata.V17 { // the type is new too, so nothing can outlast its labels
		return nil
	}
	return t.Added
}
