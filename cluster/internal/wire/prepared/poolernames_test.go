package prepared

import (
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/stretchr/testify/require"
)

// Debian's PgBouncer shares no statements, so the tests behind it can't check these two rules.

func TestOnlyEqualDescriptionsShareAStatement(t *testing.T) {
	textAfter := func(change func(*pgconn.StatementDescription, *parseSettings)) string {
		desc := &pgconn.StatementDescription{
			SQL: "select * from t where id = $1 -- a comment", ParamOIDs: []uint32{pgtype.Int4OID},
			Fields: []pgconn.FieldDescription{{Name: "v", DataTypeOID: pgtype.VarcharOID, TypeModifier: 14}},
		}
		settings := &parseSettings{"UTC"}
		change(desc, settings)
		return sharedText(desc, settings)
	}
	usual := textAfter(func(*pgconn.StatementDescription, *parseSettings) {})
	require.Regexp(t, `^select \* from t where id = \$1 -- a comment\n/\* \w+ \*/$`, usual)
	require.Equal(t, usual, textAfter(func(d *pgconn.StatementDescription, _ *parseSettings) { d.Fields[0].TableOID++ }), "another tenant's table")
	for name, change := range map[string]func(*pgconn.StatementDescription, *parseSettings){
		"parameter": func(d *pgconn.StatementDescription, _ *parseSettings) { d.ParamOIDs[0] = pgtype.Int8OID },
		"type":      func(d *pgconn.StatementDescription, _ *parseSettings) { d.Fields[0].DataTypeOID = pgtype.TextOID },
		"length":    func(d *pgconn.StatementDescription, _ *parseSettings) { d.Fields[0].TypeModifier++ },
		"name":      func(d *pgconn.StatementDescription, _ *parseSettings) { d.Fields[0].Name = "w" },
		"column":    func(d *pgconn.StatementDescription, _ *parseSettings) { d.Fields = append(d.Fields, d.Fields[0]) },
		"zone":      func(_ *pgconn.StatementDescription, s *parseSettings) { s[0] = "Asia/Tokyo" },
	} {
		require.NotEqual(t, usual, textAfter(change), name)
	}
}

func TestOnlyAnOutdatedSharedStatementLosesItsName(t *testing.T) {
	names := NewPoolerNames(func() { t.Error("the pool has given up all names") })
	p := New(nil, NewCache(2), names)
	p.owner = pooler
	for _, sql := range []string{"outdated", "duplicate"} {
		p.cache.Put(sql, &Entry{Desc: &pgconn.StatementDescription{Name: Name(sql)}, sharedUnder: new(parseSettings)})
	}
	p.RecordError("outdated", &pgconn.PgError{Code: "0A000"})
	p.RecordError("duplicate", &pgconn.PgError{Code: "23505"})
	require.True(t, names.refused.Has(Name("outdated")))
	require.False(t, names.refused.Has(Name("duplicate")))
}
