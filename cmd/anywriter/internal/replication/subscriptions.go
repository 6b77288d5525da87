package replication

import (
	"context"
	"slices"
)

// catalogSQL returns a Catalog, or no row on a standby, whose catalog is its primary's. Every role may read
// these columns. All names are quoted for SQL where they need it.
const catalogSQL = `select pg_catalog.json_build_object(
	'slots', array(select slot_name from pg_catalog.pg_replication_slots where datoid = d.oid),
	'subscriptions', array(select pg_catalog.json_build_object('name', pg_catalog.quote_ident(s.subname), 'slot', s.subslotname,
		'publications', array(select pg_catalog.quote_ident(p) from pg_catalog.unnest(s.subpublications) p),
		'tables', array(select ` + tableName + ` from pg_catalog.pg_subscription_rel r join ` + tablesWithSchemas + ` on c.oid = r.srrelid where r.srsubid = s.oid))
		from pg_catalog.pg_subscription s where s.subdbid = d.oid order by s.subname),
	'leftOut', (select pg_catalog.json_object_agg(pg_catalog.quote_ident(pubname), pg_catalog.array_remove(array[case when not pubinsert then 'INSERT' end,
		case when not pubupdate then 'UPDATE' end, case when not pubdelete then 'DELETE' end], null)) from pg_catalog.pg_publication),
	'hasEventTrigger', exists (select from pg_catalog.pg_event_trigger where evtenabled <> 'D'),
	'forAllTables', array(select pg_catalog.quote_ident(pubname) from pg_catalog.pg_publication where puballtables))
	from pg_catalog.pg_database d where d.datname = pg_catalog.current_database() and not pg_catalog.pg_is_in_recovery()`

const (
	tablesWithSchemas = "(pg_catalog.pg_class c join pg_catalog.pg_namespace n on n.oid = c.relnamespace)"
	tableName         = "pg_catalog.format('%I.%I', n.nspname, c.relname)"
)

// Catalog is a primary's part in logical replication.
type Catalog struct {
	Server Server `json:"-"`
	// Slots has the names of the server's logical slots.
	Slots []string
	// Subscriptions has PostgreSQL's own, and not those of an extension.
	Subscriptions []Subscription
	// ForAllTables has the publications that include each new table by themselves.
	ForAllTables []string
	// LeftOut has an entry for each publication: those of INSERT, UPDATE and DELETE that it doesn't send.
	LeftOut map[string][]string
	// HasEventTrigger is set if the database has a trigger that might copy DDL to other servers.
	HasEventTrigger bool
	// LocalTables has the tables of a mesh's server that no other gets, as far as the role can tell.
	LocalTables []string `json:"-"`
}

// Subscription is a row of pg_subscription, with the tables that it applies.
type Subscription struct {
	Name, Slot           string
	Publications, Tables []string
}

// Catalogs has an entry for each primary.
type Catalogs []Catalog

// readCatalogs asks all servers. Its findings name those that don't tell.
func readCatalogs(ctx context.Context, query Query, c Cluster) (all Catalogs, f Findings) {
	for _, server := range c.Servers {
		var catalog *Catalog
		if err := query(ctx, server.Addr, catalogSQL, &catalog); err != nil {
			f.unchecked(server.Addr, tablesSubject, err)
		} else if catalog != nil {
			catalog.Server = server
			all = append(all, *catalog)
		}
	}
	return all, f
}

// Members returns the servers that provide changes, those that get writes first.
func (all Catalogs) Members() Catalogs {
	var writers, reserves Catalogs
	for _, c := range all {
		switch {
		case len(c.Slots) == 0:
		case c.Server.GetsWrites:
			writers = append(writers, c)
		default:
			reserves = append(reserves, c)
		}
	}
	return append(writers, reserves...)
}

// ProvidersOf returns the listed servers from which a subscription may read. There are several if slots
// of different servers have the same name.
func (all Catalogs) ProvidersOf(subscriber Catalog, s Subscription) Catalogs {
	return slices.DeleteFunc(slices.Clone(all), func(c Catalog) bool {
		return c.Server == subscriber.Server || !slices.Contains(c.Slots, s.Slot)
	})
}

// PublicationsInUse returns the publications of a provider that listed servers subscribe to, as one
// list for each subscription.
func (all Catalogs) PublicationsInUse(provider Catalog) (lists [][]string) {
	for _, c := range all {
		for _, s := range c.Subscriptions {
			if c.Server != provider.Server && slices.Contains(provider.Slots, s.Slot) {
				lists = append(lists, s.Publications)
			}
		}
	}
	return lists
}

// Extension returns the schema of pglogical or Spock if the server runs one of them, or else "".
func (s Server) Extension() string {
	if s.Engine == "pglogical" || s.Engine == "spock" {
		return s.Engine
	}
	return ""
}
