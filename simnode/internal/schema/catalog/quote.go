package catalog

import (
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
)

// keywords are the words that PostgreSQL 15 takes as a name only in quotes: those
// of pg_get_keywords() that are not unreserved.
const keywords = ` all analyse analyze and any array as asc asymmetric authorization between bigint binary bit
 boolean both case cast char character check coalesce collate collation column concurrently constraint create
 cross current_catalog current_date current_role current_schema current_time current_timestamp current_user
 dec decimal default deferrable desc distinct do else end except exists extract false fetch float for foreign
 freeze from full grant greatest group grouping having ilike in initially inner inout int integer intersect
 interval into is isnull join lateral leading least left like limit localtime localtimestamp national natural
 nchar none normalize not notnull null nullif numeric offset on only or order out outer overlaps overlay
 placing position precision primary real references returning right row select session_user setof similar
 smallint some substring symmetric table tablesample then time timestamp to trailing treat trim true union
 unique user using values varchar variadic verbose when where window with xmlattributes xmlconcat xmlelement
 xmlexists xmlforest xmlnamespaces xmlparse xmlpi xmlroot xmlserialize xmltable `

// QuoteIdentifier writes a name so that SQL reads it back, in quotes only where it
// must be, as quote_ident of PostgreSQL 15 does. It also quotes system_user, which later versions reserve. SQL for
// clients needs QuoteIdentifierAt.
func QuoteIdentifier(name string) string {
	if name == "system_user" {
		return `"system_user"`
	}
	plain := name != ""
	for i, r := range name {
		if r != '_' && (r < 'a' || r > 'z') && (i == 0 || r < '0' || r > '9') {
			plain = false
		}
	}
	if plain && !strings.Contains(keywords, " "+name+" ") && !strings.Contains(keywords, " "+name+"\n") {
		return name
	}
	return pgx.Identifier{name}.Sanitize()
}

// laterKeywords are the words that later versions add to keywords.
var laterKeywords = map[string]pgdata.Version{
	"json_array": 16, "json_arrayagg": 16, "json_object": 16, "json_objectagg": 16, "system_user": 16,
	"json": 17, "json_exists": 17, "json_query": 17, "json_scalar": 17, "json_serialize": 17, "json_table": 17,
	"json_value": 17, "merge_action": 17,
}

// QuoteIdentifierAt is QuoteIdentifier with the keywords of a version.
func QuoteIdentifierAt(v pgdata.Version, name string) string {
	switch since, isLater := laterKeywords[name]; {
	case !isLater:
		return QuoteIdentifier(name)
	case v >= since:
		return `"` + name + `"`
	default:
		return name
	}
}

// Quote is QuoteIdentifier with the keywords of the database's version.
func (c Classes) Quote(name string) string { return quoteIn(c.Reader, name) }

func quoteIn(r Reader, name string) string { return QuoteIdentifierAt(ServerVersion(r), name) }
