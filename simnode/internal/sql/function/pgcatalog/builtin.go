package pgcatalog

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// This file writes the definitions of the built-in objects that have rows in the catalogs, but no
// descriptor.

// domainChecks are the constraints of information_schema's domains. The text in package pgdata
// won't do, because IN is printed in a form that is read back as another expression.
var domainChecks = map[string]core.Kept{
	"cardinal_number_domain_check": {SQL: "value >= 0", Value: types.Int4},
	"yes_or_no_check":              {SQL: "value in ('YES', 'NO')", Value: types.Varchar},
}

// keepDomainChecks puts domainChecks into the built-in rows of pg_constraint.
func keepDomainChecks(to *rows) {
	to.all = slices.Clone(to.all)
	for i, row := range to.all {
		if check, ok := domainChecks[row[to.at["conname"]].(string)]; ok {
			to.all[i] = slices.Clone(row)
			to.all[i][to.at["conbin"]] = keepList(check)
		}
	}
}

func (s *Source) builtinConstraint(oid uint32, pretty bool) (string, error) {
	cell := func(column string) types.Datum { return s.Cell("pg_constraint", oid, column) }
	kind := "UNIQUE"
	switch cell("contype") {
	case nil:
		return "", nil
	case "c":
		sql, err := s.Written(cell("conbin").(string), 0, pretty)
		return "CHECK (" + sql + ")", err
	case "p":
		kind = "PRIMARY KEY"
	}
	return kind + " (" + strings.Join(pgdata.IndexByOID(cell("conindid").(uint32)).Columns, ", ") + ")", nil
}

func (s *Source) builtinIndex(oid uint32, pretty bool) string {
	ix := pgdata.IndexByOID(oid)
	if ix == nil {
		return ""
	}
	kind, table := "INDEX ", s.TableName(ix.Table)
	if ix.Unique {
		kind = "UNIQUE INDEX "
	}
	if r, ok := s.Relation(ix.Table); ok {
		table = s.tableName(r.Table, pretty)
	}
	return "CREATE " + kind + ix.Name + " ON " + table + " USING btree (" + strings.Join(ix.Columns, ", ") + ")"
}

// NativeViewDefinition writes a query for a system view that has none here, such as pg_locks: one
// that reads the view itself. It returns "" for any other OID.
func (s *Source) NativeViewDefinition(oid uint32) string {
	r, ok := s.Relation(oid)
	if !ok || r.Kind != catalog.KindView || r.Table.View != nil {
		return ""
	}
	var columns []string
	for _, c := range r.Table.Columns {
		columns = append(columns, catalog.QuoteIdentifier(c.Name))
	}
	return " SELECT " + strings.Join(columns, ",\n    ") + "\n   FROM " + s.TableName(oid) + ";"
}
