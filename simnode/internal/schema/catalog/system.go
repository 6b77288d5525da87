package catalog

import (
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"fmt"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Fixed OIDs: of the system table, and those that PostgreSQL has given to its
// schemas. FirstUserOID is where PostgreSQL's own user OIDs begin.
const (
	RelationsOID      uint32 = 1
	RelationsPKeyOID  uint32 = 2
	RelationsNameOID  uint32 = 3
	relationsTermsOID uint32 = 4
	schemaCatalogOID  uint32 = 11
	SchemaPublicOID   uint32 = 2200
	FirstUserOID      uint32 = 16384
	SchemaPublic             = "public"
	SchemaCatalog            = "pg_catalog"
	maxIdentifierSize        = 63 // bytes, NAMEDATALEN-1
)

// FirstServiceOID begins the OIDs of what a managed service has in a new database. They are stored
// like a user's objects, whose OIDs don't get that far.
const FirstServiceOID uint32 = 2_000_000_000

// Columns of the system table.
const (
	colOID = iota
	colSchema
	colName
	colKind
	colBody
	colDatabase
)

// Relations describes the system table that holds every descriptor of every database, its own
// excepted. The result must not be changed.
func Relations() *Table { return relations() }

var relations = sync.OnceValue(func() *Table {
	t := &Table{
		OID: RelationsOID, Schema: SchemaCatalog, Name: "relations",
		Columns: []Column{
			{Name: "oid", Type: types.OidOID, TypMod: types.NoTypmod, NotNull: true},
			{Name: "schema", Type: types.Text, TypMod: types.NoTypmod, NotNull: true},
			{Name: "name", Type: types.Text, TypMod: types.NoTypmod, NotNull: true},
			{Name: "kind", Type: types.Text, TypMod: types.NoTypmod, NotNull: true},
			{Name: "body", Type: types.Bytea, TypMod: types.NoTypmod, NotNull: true},
			{Name: "database", Type: types.OidOID, TypMod: types.NoTypmod, NotNull: true},
		},
		Indexes: []Index{
			{OID: RelationsPKeyOID, Name: "relations_pkey", Columns: []int{colDatabase, colOID}, Unique: true, Primary: true},
			{OID: RelationsNameOID, Name: "relations_name", Columns: []int{colDatabase, colSchema, colName}, Unique: true},
			{OID: relationsTermsOID, Name: "relations_terms", Method: "gin"}, // package mvcc makes its terms
		},
	}
	return t.Seal()
})

// EncodeRelation gives the row form of a descriptor. Equal descriptors give equal
// rows on every node.
func EncodeRelation(r *Relation) (types.Row, error) {
	var body any
	switch r.Kind {
	case KindTable, KindView, KindMaterialized, KindPartitioned:
		body = r.Table
	case KindType:
		body = r.Type
	case KindArrayType:
		body = r.ElementOf
	case KindFunctions:
		body = r.Functions
	case KindExtension:
		body = r.Extension
	case KindEntry:
		body = r.Entry
	case KindRole:
		body = r.Role
	case KindSequence:
		body = r.Sequence
	case KindIndex:
		body = r.IndexOf
	case KindSchema:
		body = r.Namespace
	default:
		return nil, fmt.Errorf("catalog: relation %q has kind %q, which isn't stored", r.Name, r.Kind)
	}
	// JSON: field order is the struct's, so the bytes are deterministic, and a
	// field added later reads as its zero value from an old log.
	b, err := json.Marshal(body)
	if err != nil {
		return nil, fmt.Errorf("catalog: encode relation %q: %w", r.Name, err)
	}
	space, name := r.Key()
	return types.Row{r.OID, space, name, string(rune(r.Kind)), b, r.Database}, nil
}

// DecodeRelation is the inverse of EncodeRelation.
func DecodeRelation(row types.Row) (*Relation, error) {
	if len(row) != colDatabase+1 {
		return nil, fmt.Errorf("catalog: relation row has %d columns, want %d", len(row), colDatabase+1)
	}
	schema, _, _ := strings.Cut(row[colSchema].(string), "\x00")
	r := &Relation{Database: row[colDatabase].(uint32), OID: row[colOID].(uint32), Schema: schema, Name: row[colName].(string)}
	kind, _ := utf8.DecodeRuneInString(row[colKind].(string))
	r.Kind = Kind(kind)
	to := r.body()
	if to == nil {
		return nil, fmt.Errorf("catalog: relation %q has unknown kind %q", r.Name, kind)
	}
	// The legacy errors need a further pass over the text, which EncodeRelation has written.
	err := jsonv2.Unmarshal(row[colBody].([]byte), to, json.DefaultOptionsV1(), json.ReportErrorsWithLegacySemantics(false))
	if r.Table != nil {
		r.Table.Seal()
	}
	if r.Functions != nil {
		r.Functions.seal()
	}
	if err != nil {
		return nil, fmt.Errorf("catalog: relation %q: %w", r.Name, err)
	}
	return r, nil
}

// body makes the descriptor of the relation's kind and gives it to be filled.
func (r *Relation) body() any {
	switch r.Kind {
	case KindTable, KindView, KindMaterialized, KindPartitioned:
		r.Table = new(Table)
		return r.Table
	case KindSequence:
		r.Sequence = new(Sequence)
		return r.Sequence
	case KindIndex:
		return &r.IndexOf
	case KindSchema:
		r.Namespace = new(Schema)
		return r.Namespace
	case KindType:
		r.Type = new(Type)
		return r.Type
	case KindArrayType:
		return &r.ElementOf
	case KindFunctions:
		r.Functions = new(Functions)
		return r.Functions
	case KindExtension:
		r.Extension = new(Extension)
		return r.Extension
	case KindEntry:
		r.Entry = new(Entry)
		return r.Entry
	case KindRole:
		r.Role = new(Role)
		return r.Role
	default:
		return nil
	}
}
