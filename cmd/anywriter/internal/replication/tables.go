package replication

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// VerifySchema is the schema that an administrator creates for anywriter verify.
const VerifySchema = "anywriter_verify"

const tablesSubject = "Whether all tables replicate"

const (
	// isUserTable leaves out this project's tables, which needn't replicate, and those of extensions.
	isUserTable = `n.nspname not in ('anywriter', 'information_schema') and n.nspname !~ '^(pg_|anywriter_verify_)' and c.relpersistence = 'p'
	and not exists (select from pg_catalog.pg_depend where classid = 'pg_catalog.pg_class'::pg_catalog.regclass and objid = c.oid and deptype = 'e')`

	// publishedSQL returns a publishing. Of a partitioned table, a publication lists either the partitions
	// or one of their ancestors.
	publishedSQL = `with p as (select pubname, c.oid, ` + tableName + ` as name,
		pg_catalog.to_jsonb(t) ->> 'rowfilter' is not null as filtered,
		c.relkind = 'r' and (c.relreplident = 'n' or c.relreplident = 'd' and not exists (select from pg_catalog.pg_index where indrelid = c.oid and indisprimary))
			and pubname in (select pubname from pg_catalog.pg_publication where pubupdate or pubdelete) as keyless
		from pg_catalog.pg_publication_tables t
		join ` + tablesWithSchemas + ` on n.nspname = schemaname and c.relname = tablename where ` + isUserTable + `)
	select pg_catalog.json_build_object(
	'published', array(select pg_catalog.json_build_object('table', name, 'by', pg_catalog.quote_ident(pubname)) from p),
	'keyless', array(select distinct name from p where keyless),
	'filtered', array(select name from p group by name having pg_catalog.bool_and(filtered)),
	'unpublished', array(select ` + tableName + ` from ` + tablesWithSchemas + ` where c.relkind = 'r' and ` + isUserTable + `
		and c.oid not in (select oid from p) and not exists (select from pg_catalog.pg_partition_ancestors(c.oid) a where a.relid in (select oid from p))))`

	// inSetsSQL is publishedSQL for pglogical and Spock. @ stands for the extension's schema.
	inSetsSQL = `with p as (select set_name, ` + tableName + ` as name from @.tables t
		join ` + tablesWithSchemas + ` on c.oid = t.relid where ` + isUserTable + `)
	select pg_catalog.json_build_object(
	'published', array(select pg_catalog.json_build_object('table', name, 'by', set_name) from p where set_name is not null),
	'unpublished', array(select name from p where set_name is null),
	'subscribedSets', array(select pg_catalog.unnest(sub_replication_sets) from @.subscription))`
)

// publishing says which tables a provider offers.
type publishing struct {
	Published   []publishedTable
	Unpublished []string
	// Keyless has the published tables without a replica identity, and Filtered those that always have a row filter.
	Keyless, Filtered []string
	// SubscribedSets has the replication sets that the same server reads from others.
	SubscribedSets []string
}

// publishedTable is a table, and a publication or replication set that has it.
type publishedTable struct{ Table, By string }

// tablesOf returns the tables of some publications.
func (p publishing) tablesOf(publications []string) map[string]bool {
	tables := map[string]bool{}
	for _, entry := range p.Published {
		if slices.Contains(publications, entry.By) {
			tables[entry.Table] = true
		}
	}
	return tables
}

// localTables returns the tables that are in none of the publications, and whether any table is in one.
// The tables of anywriter verify count for neither.
func (p publishing) localTables(publications []string) (local []string, sendsAny bool) {
	sent, names := p.tablesOf(publications), slices.Clone(p.Unpublished)
	for _, entry := range p.Published {
		names = append(names, entry.Table)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		switch {
		case strings.HasPrefix(name, VerifySchema+"."):
		case sent[name]:
			sendsAny = true
		default:
			local = append(local, name)
		}
	}
	return local, sendsAny
}

// CheckTables finds the tables whose changes don't reach a subscriber, although its slot shows no lag. It
// compares a subscription with its publications only if both servers are listed. It also returns what it
// has read.
func CheckTables(ctx context.Context, query Query, c Cluster) (Catalogs, Findings) {
	all, f := readCatalogs(ctx, query, c)
	offers := map[Server]publishing{}
	for _, provider := range all {
		sql, extension := publishedSQL, provider.Server.Extension()
		if len(all.PublicationsInUse(provider)) == 0 {
			if extension == "" || !c.IsMesh {
				continue
			}
			sql = strings.ReplaceAll(inSetsSQL, "@", extension)
		}
		var offer publishing
		if err := query(ctx, provider.Server.Addr, sql, &offer); err != nil {
			f.unchecked(provider.Server.Addr, tablesSubject, err)
			continue
		}
		offers[provider.Server] = offer
		f.addRestricted(provider.Server.Addr, offer, c.IsMesh)
	}
	for i, provider := range all {
		if _, known := offers[provider.Server]; known && c.IsMesh && len(provider.Slots) > 0 {
			all[i].LocalTables = f.addUnpublished(provider, all, offers)
		}
	}
	for _, subscriber := range all {
		for _, s := range subscriber.Subscriptions {
			providers := all.ProvidersOf(subscriber, s)
			f.addMissingPublications(subscriber.Server.Addr, s, providers)
			if lacked := lackedTables(s, providers, offers); len(lacked) > 0 {
				f.Problems = append(f.Problems, unsubscribed(subscriber, s, lacked, all, c.IsMesh))
			}
		}
		f.addUncopied(ctx, query, subscriber)
	}
	return all, f
}

// lackedTables returns the tables that a subscription doesn't apply, whichever of the providers it reads.
func lackedTables(s Subscription, providers Catalogs, offers map[Server]publishing) (lacked []string) {
	publishers := map[string]int{}
	for _, p := range providers {
		for table := range offers[p.Server].tablesOf(s.Publications) {
			publishers[table]++
		}
	}
	for _, table := range s.Tables {
		delete(publishers, table)
	}
	for table, count := range publishers {
		if count == len(providers) {
			lacked = append(lacked, table)
		}
	}
	return lacked
}

// unsubscribed returns the problem of a subscription that lacks some tables.
func unsubscribed(subscriber Catalog, s Subscription, lacked []string, all Catalogs, isMesh bool) Finding {
	f := Finding{
		Node: subscriber.Server.Addr, What: fmt.Sprintf("Its subscription %s gets no changes of these published tables: %s.", s.Name, ListOf(lacked)),
		Remedy: "Create them here if they are missing, and run: ALTER SUBSCRIPTION " + s.Name + " REFRESH PUBLICATION.", LacksRows: true,
	}
	if isMesh {
		f.Remedy, f.SQL = refreshAdvice(s, all.ProvidersOf(subscriber, s), all)
	}
	return f
}

// addUnpublished finds and returns a provider's tables that are in no publication or replication set with a subscriber.
// It only warns if other tables are, because a mesh keeps some tables local on purpose, such as a migration tool's.
func (f *Findings) addUnpublished(provider Catalog, all Catalogs, offers map[Server]publishing) (local []string) {
	offer, inUse := offers[provider.Server], slices.Concat(all.PublicationsInUse(provider)...)
	f.addPartial(provider, inUse)
	usesSets := len(inUse) == 0
	for server, other := range offers {
		if usesSets && server != provider.Server {
			inUse = append(inUse, other.SubscribedSets...)
		}
	}
	local, sendsAny := offer.localTables(inUse)
	if len(local) == 0 || len(inUse) == 0 { // no subscriber has told its sets
		return nil
	}
	finding := Finding{
		Node: provider.Server.Addr, What: "It publishes no changes of these tables: " + ListOf(local) + ".",
		Remedy: "Add them with ALTER PUBLICATION, and run this command again, which then prints the statements that copy their rows.",
	}
	if usesSets {
		finding.Remedy, finding.SQL = addToSetAdvice(provider, all, local, inUse)
	}
	if sendsAny {
		finding.Remedy = "Ignore this if they should stay on their server. " + finding.Remedy
		f.Warnings = append(f.Warnings, finding)
	} else {
		f.Problems = append(f.Problems, finding)
	}
	return local
}

// addPartial only warns of a publication that sends some changes, because a table without a key can be
// published only for INSERT.
func (f *Findings) addPartial(provider Catalog, inUse []string) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(inUse))) {
		leftOut := provider.LeftOut[name]
		what := "Its publication " + name + " leaves out " + strings.Join(leftOut, ", ") + "."
		alter := "ALTER PUBLICATION " + name + " SET (publish = 'insert, update, delete, truncate')."
		switch len(leftOut) {
		case 0:
		case 3: // all of them
			f.problem(provider.Server.Addr, what, "Run: "+alter)
		default:
			f.warn(provider.Server.Addr, what, "Unless its tables never get such changes, run: "+alter)
		}
	}
}

// addRestricted finds the published tables of which only some changes can replicate.
func (f *Findings) addRestricted(addr string, offer publishing, isMesh bool) {
	if len(offer.Keyless) > 0 {
		f.warn(addr, "UPDATE and DELETE fail on these published tables, which have no replica identity: "+ListOf(offer.Keyless)+".",
			"Unless they only get inserts, give them a primary key, or set their REPLICA IDENTITY.")
	}
	if len(offer.Filtered) > 0 && isMesh {
		f.warn(addr, "It publishes only some rows of these tables: "+ListOf(offer.Filtered)+".",
			"Remove the publication's WHERE clause, unless the other rows should stay on their server.")
	}
}

// addMissingPublications is needed because PostgreSQL 18 skips a missing publication with only a warning.
func (f *Findings) addMissingPublications(addr string, s Subscription, providers Catalogs) {
	for _, name := range s.Publications {
		hasIt := func(c Catalog) bool { _, exists := c.LeftOut[name]; return exists }
		if len(providers) > 0 && !slices.ContainsFunc(providers, hasIt) {
			f.Problems = append(f.Problems, Finding{
				Node: addr, What: fmt.Sprintf("Its subscription %s reads the publication %s, which doesn't exist on %s.", s.Name, name, providers[0].Server.Addr),
				Remedy: "Correct the name with ALTER SUBSCRIPTION " + s.Name + " SET PUBLICATION, and copy the rows that were written so far.", LacksRows: true,
			})
		}
	}
}

// ListOf returns the first names in order, and counts the others.
func ListOf(names []string) string {
	const shown = 10 // a line that can still be read
	names = slices.Sorted(slices.Values(names))
	if len(names) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return strings.Join(names, ", ")
}

const (
	// uncopiedTables returns the tables whose initial copy isn't finished.
	uncopiedTables = "select distinct " + tableName + " from pg_catalog.pg_subscription_rel join " + tablesWithSchemas + " on c.oid = srrelid where srsubstate not in ('s', 'r')"
	// failedCopies returns those of them whose subscription has had copy errors. It needs PostgreSQL 15.
	// Version 19 renames the column, so the query finds it in the row's JSON.
	failedCopies = uncopiedTables + " and srsubid in (select s.subid from pg_catalog.pg_stat_subscription_stats s, pg_catalog.to_jsonb(s) j " +
		"where coalesce(j ->> 'sync_table_error_count', j ->> 'sync_error_count') <> '0')"
	// unfinishedSyncs is uncopiedTables for pglogical and Spock. @ stands for the extension's schema. A row without
	// a table is for a whole subscription.
	unfinishedSyncs = "select distinct coalesce(pg_catalog.quote_ident(sync_nspname) || '.' || pg_catalog.quote_ident(sync_relname), 'its data') " +
		"from @.local_sync_status where sync_status not in ('y', 'r')"
)

// addUncopied finds tables that a subscriber hasn't copied yet.
func (f *Findings) addUncopied(ctx context.Context, query Query, subscriber Catalog) {
	const remedy = "Look in this server's log for the copy's error, such as a duplicate key, a violated constraint or a missing column. " +
		"Until the copy succeeds, reads on this node miss rows."
	addr := subscriber.Server.Addr
	list := func(sql string) (names []string) {
		_ = query(ctx, addr, "select array("+sql+")", &names) // the server's version or the role may lack the view
		return names
	}
	var uncopied []string
	if len(subscriber.Subscriptions) > 0 {
		uncopied = list(uncopiedTables)
	}
	if len(uncopied) > 0 {
		if failed := list(failedCopies); len(failed) > 0 {
			what := "The initial copy of these tables keeps failing: " + ListOf(failed) + "."
			f.Problems = append(f.Problems, Finding{Node: addr, What: what, Remedy: remedy, LacksRows: true})
			return
		}
	} else if extension := subscriber.Server.Extension(); extension != "" {
		uncopied = list(strings.ReplaceAll(unfinishedSyncs, "@", extension))
	}
	if len(uncopied) > 0 {
		f.warn(addr, "The initial copy of "+ListOf(uncopied)+" isn't finished: it is still running, or has failed.", remedy)
	}
}
