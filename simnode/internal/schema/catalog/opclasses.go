package catalog

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
)

// OpClasses lists PostgreSQL's operator classes and those of the database's extensions in the given schemas. nil means all
// schemas.
func OpClasses(r Reader, schemas []string) (all []*pgdata.OpClass) {
	isSearched := func(schema string) bool { return schemas == nil || slices.Contains(schemas, schema) }
	if isSearched(SchemaCatalog) {
		all = slices.Clip(pgdata.OpClasses())
	}
	for _, def := range pgdata.Extensions() {
		if x := FindExtension(r, def.Name); x != nil && isSearched(x.Schema) {
			all = append(all, def.OpClasses...)
		}
	}
	return all
}
