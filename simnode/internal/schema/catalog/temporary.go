package catalog

import (
	"slices"
	"strconv"
	"strings"
)

// SchemaTemporary is what SQL calls the schema of the session's own temporary relations.
const SchemaTemporary = "pg_temp"

const temporaryPrefix = SchemaTemporary + "_"

// TemporarySchema names the schema of a session's temporary relations. Numbers are drawn
// once in a cluster, so no other session ever has the name.
func TemporarySchema(number uint32) string {
	return temporaryPrefix + strconv.FormatUint(uint64(number), 10)
}

// IsTemporary reports whether a schema holds the temporary relations of a session.
func IsTemporary(schema string) bool { return strings.HasPrefix(schema, temporaryPrefix) }

// WithTemporary gives the path of a session with temporary relations, "" for none. Their
// schema comes before all others, even pg_catalog, unless pg_temp has a place in the path.
// A path that begins with pg_temp has the schema twice: at the front, where it is implied,
// and as the place where new relations are made.
func (p Path) WithTemporary(schema string) Path {
	if schema == "" || slices.Contains(p, schema) {
		return p
	}
	if p == nil {
		p = Path{SchemaPublic}
	}
	out := make(Path, 0, len(p)+1)
	if i := slices.Index(p, SchemaTemporary); i <= 0 {
		out = append(out, schema)
	}
	for _, name := range p {
		if name == SchemaTemporary {
			name = schema
		}
		out = append(out, name)
	}
	return out
}

// Lasting is the path without temporary relations, for what outlives the session.
func (p Path) Lasting() Path {
	if !slices.ContainsFunc(p, IsTemporary) {
		return p
	}
	return slices.DeleteFunc(slices.Clone(p), IsTemporary)
}

// Temporary gives the schema of the session's temporary relations, "" if it has none.
func (p Path) Temporary() string {
	if i := slices.IndexFunc(p, IsTemporary); i >= 0 {
		return p[i]
	}
	return ""
}

// MakesTemporary reports whether the path begins with pg_temp: relations are temporary then
// unless their names say otherwise.
func (p Path) MakesTemporary() bool {
	temporary, rest := p.implied()
	return len(rest) > 0 && (rest[0] == SchemaTemporary || rest[0] == temporary)
}

// implied cuts off the schema of temporary relations that nobody has put into the path.
func (p Path) implied() (temporary string, rest Path) {
	if len(p) > 0 && IsTemporary(p[0]) {
		return p[0], p[1:]
	}
	return "", p
}

// schema gives the schema that a qualified name means.
func (p Path) schema(name string) string {
	if name == SchemaTemporary {
		if own := p.Temporary(); own != "" {
			return own
		}
	}
	return name
}
