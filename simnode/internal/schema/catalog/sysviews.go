package catalog

import (
	_ "embed" // for the queries
	"strings"
	"sync"
)

//go:embed catalog.sql
var catalogViews string

//go:embed access.sql
var accessViews string

//go:embed information.sql
var informationViews string

// viewQueries has them by the schema and the name of the view. A query gives the columns in their
// order; their names and types come from package pgdata. The queries are written from what the
// PostgreSQL manual says of each view, and TestViewsAreNotCopied keeps PostgreSQL's own text out.
var viewQueries = sync.OnceValue(func() map[string]string {
	out := map[string]string{}
	for schema, text := range map[string]string{"pg_catalog": catalogViews + "\n" + accessViews, "information_schema": informationViews} {
		for part := range strings.SplitSeq("\n"+text, "\n-- view ") {
			names, sql, _ := strings.Cut(part, "\n")
			for name := range strings.FieldsSeq(names) {
				out[schema+"."+name] = strings.TrimSpace(sql)
			}
		}
	}
	return out
})

// viewQuery gives the SQL of a view, "" for one that the cluster doesn't have.
func viewQuery(schema, name string) string { return viewQueries()[schema+"."+name] }
