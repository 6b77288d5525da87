package typeoid

import (
	"context"
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/anywriter/anywriter/internal/isolation"
)

// firstUserOID is the lowest OID that isn't the same on all servers (FirstNormalObjectId).
const firstUserOID = 16384

// typesSQL gives the OID of each type that isn't built in, and the names under which a program may
// know it. The types of the search path come first.
const typesSQL = "select t.oid, n.nspname || '.' || t.typname, t.typname, pg_catalog.format_type(t.oid, null) " +
	"from pg_catalog.pg_type t join pg_catalog.pg_namespace n on n.oid = t.typnamespace " +
	"where t.oid >= 16384 order by pg_catalog.pg_type_is_visible(t.oid) desc"

// Correct registers the types of m again that have another OID on the connection's server.
func Correct(ctx context.Context, conn *pgconn.PgConn, m *pgtype.Map) error {
	result := isolation.Query(ctx, conn, typesSQL)
	if result.Err != nil {
		return result.Err
	}
	local := catalog{}
	for _, row := range result.Rows {
		oid, err := strconv.ParseUint(string(row[0]), 10, 32)
		if err != nil {
			return err
		}
		for _, name := range row[1:] {
			local[string(name)] = append(local[string(name)], uint32(oid))
		}
	}
	local.correct(m)
	return nil
}

// catalog has the OIDs of one server's types by their names. Types of several schemas may share a name.
type catalog map[string][]uint32

func (c catalog) correct(m *pgtype.Map) {
	var corrected []*pgtype.Type
	for name := range c {
		t, ok := m.TypeForName(name)
		if !ok || t.OID < firstUserOID {
			continue
		}
		local := c.translate(t)
		corrected = append(corrected, local)
		if there, ok := m.TypeForOID(t.OID); ok && there.Name == t.Name && local.OID != t.OID {
			// The old OID may be that of another type here. pgx can't forget an OID, but reads unknown types as text.
			m.RegisterType(&pgtype.Type{OID: t.OID, Codec: &pgtype.TextFormatOnlyCodec{Codec: pgtype.TextCodec{}}})
		}
	}
	for _, t := range corrected {
		m.RegisterType(t)
	}
}

// translate returns a type with this server's OIDs. The binary format of an array or a composite
// also has the OIDs of its parts.
func (c catalog) translate(t *pgtype.Type) *pgtype.Type {
	if t == nil || t.OID < firstUserOID {
		return t
	}
	local := *t
	if oids := c[t.Name]; len(oids) > 0 && !slices.Contains(oids, t.OID) {
		local.OID = oids[0]
	}
	switch codec := t.Codec.(type) {
	case *pgtype.ArrayCodec:
		array := *codec
		array.ElementType, local.Codec = c.translate(codec.ElementType), &array
	case *pgtype.RangeCodec:
		local.Codec = &pgtype.RangeCodec{ElementType: c.translate(codec.ElementType)}
	case *pgtype.MultirangeCodec:
		local.Codec = &pgtype.MultirangeCodec{ElementType: c.translate(codec.ElementType)}
	case *pgtype.CompositeCodec:
		fields := slices.Clone(codec.Fields)
		for i := range fields {
			fields[i].Type = c.translate(fields[i].Type)
		}
		local.Codec = &pgtype.CompositeCodec{Fields: fields}
	}
	return &local
}
