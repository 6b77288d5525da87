package replication

import (
	"fmt"
	"slices"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh"
)

// This file has the statements that start to replicate a table in a mesh. Each reserve must copy the rows once,
// and from the writer: a second copy fails on their keys, and without one they stay missing.

// readWriteSQL begins each script, because a handover leaves servers read-only.
const readWriteSQL = "SET default_transaction_read_only = off;"

// emptyTableAdvice ends each remedy that copies rows.
const emptyTableAdvice = "The copy needs the tables to be empty on the reserves. To empty one, drop and create it there: DELETE and TRUNCATE reach all servers."

// Writer returns the only server that gets writes, or false.
func (all Catalogs) Writer() (Catalog, bool) {
	writers := slices.DeleteFunc(slices.Clone(all), func(c Catalog) bool { return !c.Server.GetsWrites })
	if len(writers) != 1 {
		return Catalog{}, false
	}
	return writers[0], true
}

// refreshAdvice returns the remedy for a subscription in a mesh that lacks tables of its providers.
func refreshAdvice(s Subscription, providers, all Catalogs) (remedy string, statements []string) {
	writer, isKnown := all.Writer()
	readsWriter := slices.ContainsFunc(providers, func(c Catalog) bool { return c.Server == writer.Server })
	refresh := func(copyData bool) []string {
		return []string{readWriteSQL, fmt.Sprintf("ALTER SUBSCRIPTION %s REFRESH PUBLICATION WITH (copy_data = %t);", s.Name, copyData)}
	}
	switch {
	case !isKnown, readsWriter && len(providers) > 1:
		return "Create them here if they are missing, and run ALTER SUBSCRIPTION " + s.Name + " REFRESH PUBLICATION. " +
			"Add WITH (copy_data = false) unless it is the subscription to the writer. " + emptyTableAdvice, nil
	case readsWriter:
		return "Create them here if they are missing, and run these statements, which copy the writer's rows. " + emptyTableAdvice, refresh(true)
	default:
		return "Create them here if they are missing, and run these statements. They copy no rows, because the provider isn't the writer.", refresh(false)
	}
}

// addToSetAdvice returns the remedy for a provider's tables that are in no replication set with a subscriber.
func addToSetAdvice(provider Catalog, all Catalogs, tables, sets []string) (remedy string, statements []string) {
	remedy = "Add them to a replication set that the other servers subscribe to"
	writer, isKnown := all.Writer()
	if !isKnown || len(sets) == 0 {
		return remedy + ", as with pglogical's replication_set_add_table. Pass synchronize_data => true only on the writer.", nil
	}
	isWriter := provider.Server == writer.Server
	if isWriter && slices.ContainsFunc(all.Members(), func(c Catalog) bool { return c.Server.IsReadOnly }) {
		return remedy + ". The copy of their rows would fail on a read-only reserve. So first run anywriter mesh handover --keep-writable --to " +
			writer.Server.Addr + ", which leaves the writes there, and then this command again.", nil
	}
	set, function := sets[0], "pglogical.replication_set_add_table"
	if slices.Contains(sets, "default") {
		set = "default"
	}
	if provider.Server.Extension() == "spock" {
		function = "spock.repset_add_table"
	}
	statements = []string{readWriteSQL}
	for _, table := range tables {
		statements = append(statements, fmt.Sprintf("SELECT %s(%s, %s, synchronize_data => %t);", function, mesh.Literal(set), mesh.Literal(table), isWriter))
	}
	if !isWriter {
		return remedy + ", by these statements. They copy no rows, because this server isn't the writer.", statements
	}
	return remedy + ", by these statements, which copy the writer's rows. " + emptyTableAdvice, statements
}
