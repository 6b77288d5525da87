package sysviews

import (
	_ "embed" // for the two files
	"strings"
	"sync"
)

//go:embed catalog.sql
var catalog string

//go:embed access.sql
var access string

//go:embed information.sql
var information string

// queries has them by the schema and the name of the view.
var queries = sync.OnceValue(func() map[string]string {
	out := map[string]string{}
	for schema, text := range map[string]string{"pg_catalog": catalog + "\n" + access, "information_schema": information} {
		for part := range strings.SplitSeq("\n"+text, "\n-- view ") {
			names, sql, _ := strings.Cut(part, "\n")
			for name := range strings.FieldsSeq(names) {
				out[schema+"."+name] = strings.TrimSpace(sql)
			}
		}
	}
	return out
})

// Query gives the SQL of a view, "" for one that the cluster doesn't have.
func Query(schema, name string) string { return queries()[schema+"."+name] }
