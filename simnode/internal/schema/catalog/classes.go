package catalog

import (
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Classes finds relations for values of type regclass. It implements types.Classes.
type Classes struct {
	Reader   Reader
	Path     Path
	Database string
	Roles    []Role
}

var _ types.Classes = Classes{}

// ClassNamed implements types.Classes. Beside 42P01 for a relation and 3F000 for a
// schema that is not there, the errors are of names that cannot be.
func (c Classes) ClassNamed(name string) (types.Regclass, error) {
	class, schema, last, err := c.find(name)
	switch {
	case err != nil || class.OID != 0:
		return class, err
	case schema == "":
		return types.Regclass{}, sqlerr.New("42P01", "relation \"%s\" does not exist", last)
	}
	if err := CheckSchema(c.Reader, schema); err != nil {
		return types.Regclass{}, err
	}
	return types.Regclass{}, sqlerr.New("42P01", "relation \"%s.%s\" does not exist", schema, last)
}

// MaybeNamed is to_regclass(): false for a relation that does not exist.
func (c Classes) MaybeNamed(name string) (types.Regclass, bool, error) {
	class, _, _, err := c.find(name)
	return class, class.OID != 0, err
}

// ClassOf implements types.Classes.
func (c Classes) ClassOf(oid uint32) types.Regclass {
	if rel, ok := relationByOID(c.Reader, oid); ok {
		return c.value(rel)
	}
	if class, ok := Auxiliary(oid); ok {
		return class
	}
	if class, ok := c.composite(oid); ok {
		return class
	}
	return types.UnknownClass(oid)
}

// composite finds the relation of a composite type, which has the type's OID.
func (c Classes) composite(oid uint32) (types.Regclass, bool) {
	rel, ok := c.Reader.RelationByOID(oid)
	if !ok || rel.Type == nil || rel.Type.Kind != 'c' || rel.Type.Table != 0 {
		return types.Regclass{}, false
	}
	return types.Regclass{OID: oid, Name: c.TypeName(oid, types.NoTypmod)}, true
}

func (c Classes) value(rel *Relation) types.Regclass {
	return types.Regclass{OID: rel.OID, Name: c.Path.name(c.Reader, rel)}
}

// find takes a name apart and looks for the relation. Its OID is 0 if there is none.
func (c Classes) find(text string) (class types.Regclass, schema, name string, err error) {
	parts, ok := SplitName(text)
	switch {
	case !ok:
		return class, "", "", sqlerr.New("42602", "invalid name syntax")
	case len(parts) == 3 && parts[0] == c.Database:
		parts = parts[1:]
	case len(parts) == 3:
		return class, "", "", sqlerr.New("0A000", "cross-database references are not implemented: \"%s\"", strings.Join(parts, "."))
	case len(parts) > 3:
		return class, "", "", sqlerr.New("42601", "improper relation name (too many dotted names): %s", strings.Join(parts, "."))
	}
	if name = parts[len(parts)-1]; len(parts) == 2 {
		schema = parts[0]
	}
	if rel, ok := c.Path.Lookup(c.Reader, schema, name); ok {
		class = c.value(rel)
	} else if found, ok := auxiliaryNamed(schema, name); ok {
		class = found
	} else if oid, ok := FindType(c.Reader, c.Path, schema, name); ok {
		class, _ = c.composite(oid)
	}
	return class, schema, name, nil
}

// Relation finds a relation by its OID, one of the catalogs too.
func (c Classes) Relation(oid uint32) (*Relation, bool) { return relationByOID(c.Reader, oid) }
