package replication

import (
	"context"
	"slices"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh/schema"
)

// shownDifferences is how many of a server's differences get a finding. anywriter mesh check names them all.
const shownDifferences = 10

// CheckSchemas finds the members of a mesh whose columns or unique indexes differ from the writer's. A differing column
// stops a subscription at the next row. Without a unique index, a server accepts rows that the others refuse.
func CheckSchemas(ctx context.Context, query Query, all Catalogs) (f Findings) {
	members := all.Members()
	if len(members) < 2 {
		return f
	}
	schemas := map[Server]schema.Schema{}
	for _, m := range members {
		var s schema.Schema
		if err := query(ctx, m.Server.Addr, schema.SQL, &s); err != nil {
			f.unchecked(m.Server.Addr, "Whether it has the writer's columns", err)
		}
		schemas[m.Server] = s // after an error the schema is empty, which causes no finding
	}
	model := members[0].Server
	for _, m := range members[1:] {
		differences := slices.DeleteFunc(schema.Compare(schemas[model], schemas[m.Server]), func(d schema.Difference) bool {
			return !d.ChangesRows() && d.Object().Kind != schema.UniqueIndex
		})
		for _, d := range differences[:min(len(differences), shownDifferences)] {
			f.problem(m.Server.Addr, "It "+d.Describe(model.Addr)+".", "Run the migration on all servers. anywriter mesh check names all differences.")
		}
	}
	return f
}
