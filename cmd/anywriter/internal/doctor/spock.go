package doctor

import (
	"context"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/internal/meshrecord"
)

// replicatedRecords finds the election's table in one of Spock's replication sets. A role that may not read the sets
// gets a warning from the check of all tables.
func (e *examination) replicatedRecords(ctx context.Context, n status.Node) []Finding {
	if n.Record == "" || e.count(ctx, n, readableSpockSets) == 0 || e.count(ctx, n, "select count(*) "+meshrecord.FromSpockSetsSQL) == 0 {
		return nil
	}
	return []Finding{problem("The table "+meshrecord.Table+" is in a replication set. Spock treats each change of it as an exception, which disables the subscriptions to this server.",
		"Run anywriter mesh install as a superuser, which takes the table out of its set. Do that before you change spock.exception_behaviour.")}
}

// readableSpockSets returns 1 if the role may read the view of Spock's replication sets, and otherwise 0.
const readableSpockSets = `select count(*) from pg_catalog.pg_class c join pg_catalog.pg_namespace n on n.oid = c.relnamespace
	where n.nspname = 'spock' and c.relname = 'tables' and pg_catalog.has_schema_privilege(n.oid, 'usage') and pg_catalog.has_table_privilege(c.oid, 'select')`
