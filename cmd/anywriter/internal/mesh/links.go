package mesh

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Links is a server's part in logical replication. Tables are named with their schema, and quoted for SQL.
// A partitioned table stands for its partitions.
type Links struct {
	// Extension is "pglogical" or "spock" if the server subscribes by that extension, and otherwise "".
	Extension     string
	Subscriptions []Subscription
	// Slots has the database's logical slots by name.
	Slots map[string]Slot
	// Publications has the tables of each publication, and Sets those of each replication set of the extension.
	Publications, Sets map[string][]string
}

// Subscription is a subscription of PostgreSQL or of an extension.
type Subscription struct {
	Name string
	// Extension is as in Links.
	Extension string
	// Slot is on the provider, and Origin is the subscriber's replication origin.
	Slot, Origin string
	IsEnabled    bool
	// Publications has the publications or replication sets that it reads.
	Publications []string
	// Ready has the tables whose initial copy has ended, for PostgreSQL's own subscriptions. Uncopied has the tables whose
	// initial copy hasn't ended, for an extension's subscriptions.
	Ready, Uncopied []string
	// ID is the subscription's ID in its catalog.
	ID int64
}

// Slot is a logical replication slot.
type Slot struct {
	Plugin string
	// Reader is the application_name of the connected reader, which by default is its subscription's name.
	Reader string
}

// otherEngineSQL names an extension that replicates in a way which the commands don't know.
const otherEngineSQL = "select coalesce(min(extname::text), '') from pg_extension where extname in ('pgactive', 'bdr', 'multimaster')"

const extensionSQL = "select coalesce(max(extname::text), '') from pg_extension where extname in ('pglogical', 'spock')"

// leavesSQL returns an array of the names of the tables in a query's column relid, with each partitioned table replaced by
// its leaf partitions.
func leavesSQL(query string) string {
	return `array(select coalesce(p.relid, t.relid::regclass)::text from (` + query + `) t
		left join lateral pg_partition_tree(t.relid) p on true where p.isleaf is not false)`
}

// publishedSQL returns the tables of the publication pub. A cast to regclass would need the privilege on their schemas.
const publishedSQL = `select c.oid as relid from pg_publication_tables t join pg_namespace n on nspname = schemaname
	join pg_class c on relname = tablename and relnamespace = n.oid where t.pubname = pub.pubname`

func nativeLinksSQL() string {
	return `select json_build_object(
	'subscriptions', array(select json_build_object('name', subname, 'id', s.oid::int8, 'slot', subslotname, 'origin', 'pg_' || s.oid, 'isEnabled', subenabled,
		'publications', subpublications, 'ready', ` + leavesSQL("select srrelid as relid from pg_subscription_rel where srsubid = s.oid and srsubstate in ('s', 'r')") + `)
		from pg_subscription s where subdbid = d.oid order by subname),
	'slots', (select json_object_agg(slot_name, json_build_object('plugin', plugin, 'reader', application_name))
		from pg_replication_slots left join pg_stat_activity on pid = active_pid where datoid = d.oid and not temporary),
	'publications', (select json_object_agg(pubname, ` + leavesSQL(publishedSQL) + `) from pg_publication pub))
	from pg_database d where datname = current_database()`
}

// extensionLinksSQL is for pglogical and Spock. @ stands for the extension's schema.
const extensionLinksSQL = `select json_build_object(
	'subscriptions', array(select json_build_object('name', sub_name, 'id', sub_id::int8, 'extension', '@', 'slot', sub_slot_name, 'origin', sub_slot_name,
		'isEnabled', sub_enabled, 'publications', sub_replication_sets, 'uncopied', array(select format('%I.%I', sync_nspname, sync_relname)
			from @.local_sync_status where sync_subid = sub_id and sync_relname is not null and sync_status not in ('y', 'r')))
		from @.subscription order by sub_name),
	'sets', (select json_object_agg(set_name, tables) from (select set_name, array_agg(relid::regclass::text) as tables
		from @.tables where set_name is not null group by set_name) s))`

// ReadLinks reads each server's Links again.
func (m *Mesh) ReadLinks(ctx context.Context) error {
	var grants Grants
	for _, s := range m.Servers {
		other, err := Value[string](ctx, s, otherEngineSQL)
		if err != nil {
			return err
		}
		if other != "" {
			return fmt.Errorf("%s runs %s, but the command works only with PostgreSQL's own subscriptions, pglogical and Spock", s.Name, other)
		}
		if s.Links.Extension, err = Value[string](ctx, s, extensionSQL); err != nil {
			return err
		}
		if err := grants.Need(ctx, s, readsExtension(s.Links.Extension), Executes("pg_logical_emit_message")); err != nil {
			return err
		}
	}
	if err := grants.Err(); err != nil {
		return err
	}
	for _, s := range m.Servers {
		if err := s.readLinks(ctx); err != nil {
			return err
		}
	}
	return nil
}

// readLinks sets Links. The caller must first set Links.Extension to the installed extension.
func (s *Server) readLinks(ctx context.Context) error {
	extension := s.Links.Extension
	links, err := Value[Links](ctx, s, nativeLinksSQL())
	if err == nil && extension != "" {
		var more Links
		more, err = Value[Links](ctx, s, strings.ReplaceAll(extensionLinksSQL, "@", extension))
		links.Subscriptions, links.Sets = append(links.Subscriptions, more.Subscriptions...), more.Sets
		if len(more.Subscriptions) > 0 {
			links.Extension = extension
		}
	}
	s.Links = links
	return err
}

func (l Links) feeds() (slots []string) {
	for _, s := range l.Subscriptions {
		slots = append(slots, s.Slot)
	}
	return slots
}

// SubscriptionsTo returns the server's subscriptions that read a slot of a provider.
func (s *Server) SubscriptionsTo(provider *Server) (found []Subscription) {
	for _, sub := range s.Links.Subscriptions {
		slot, exists := provider.Links.Slots[sub.Slot]
		// Several providers may have slots of one name.
		isReadByAnother := slices.ContainsFunc(s.Links.Subscriptions, func(o Subscription) bool {
			return o.Slot == sub.Slot && o.Name != sub.Name && o.Name == slot.Reader
		})
		if exists && provider != s && !isReadByAnother {
			found = append(found, sub)
		}
	}
	return found
}

// SubscribesTo reports whether the server reads a slot of a provider.
func (s *Server) SubscribesTo(provider *Server) bool { return len(s.SubscriptionsTo(provider)) > 0 }

// publishedTo returns the tables that the server publishes to a subscription.
func (s *Server) publishedTo(sub Subscription) (tables []string) {
	publications := s.Links.Publications
	if sub.Extension != "" {
		publications = s.Links.Sets
	}
	for _, name := range sub.Publications {
		tables = append(tables, publications[name]...)
	}
	return tables
}

// Replicated returns the tables that any server publishes to another, in order. The tables of the schema
// anywriter are left out, because each server has its own rows there.
func (m *Mesh) Replicated() []string {
	tables := map[string]bool{}
	for _, provider := range m.Servers {
		for _, reader := range m.Servers {
			for _, sub := range reader.SubscriptionsTo(provider) {
				maps.Copy(tables, setOf(provider.publishedTo(sub)))
			}
		}
	}
	maps.DeleteFunc(tables, func(name string, _ bool) bool { return strings.HasPrefix(name, "anywriter.") })
	return slices.Sorted(maps.Keys(tables))
}

// Unsubscribed returns those of some tables whose changes on a provider don't reach the server.
func (s *Server) Unsubscribed(provider *Server, tables []string) []string {
	tables = slices.Clone(tables)
	for _, sub := range s.SubscriptionsTo(provider) {
		offered, ready, uncopied := setOf(provider.publishedTo(sub)), setOf(sub.Ready), setOf(sub.Uncopied)
		tables = slices.DeleteFunc(tables, func(name string) bool {
			return offered[name] && (ready[name] || sub.Extension != "" && !uncopied[name])
		})
	}
	return tables
}

// filledSQL returns those of some permanent tables that have pages, and so may have rows.
const filledSQL = `select array(select oid::regclass::text from pg_class where oid::regclass::text in (select unnest($1::text[]))
	and case when relkind = 'r' and relpersistence = 'p' then pg_relation_size(oid) > 0 end order by 1)`

// Stranded returns those of the writer's tables that no server publishes, and that have rows on the writer but have never
// had any on a reserve. The operator has most likely forgotten to publish such a table. A table that is meant to be local,
// such as a migration tool's table of versions, has rows on each server.
func (m *Mesh) Stranded(ctx context.Context, writer, reserve *Server, tables []string) (stranded []string, err error) {
	replicated := setOf(m.Replicated())
	local := slices.DeleteFunc(slices.Clone(tables), func(name string) bool { return replicated[name] })
	filled, err := Value[[]string](ctx, writer, filledSQL, local)
	if err != nil || len(filled) == 0 {
		return nil, err
	}
	alsoFilled, err := Value[[]string](ctx, reserve, filledSQL, filled)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(filled, func(name string) bool {
		if slices.Contains(alsoFilled, name) {
			return true
		}
		isEmpty, _ := Value[bool](ctx, writer, "select not exists (select from only "+name+")") // if the role may not read the table, assume that it has rows
		return isEmpty
	}), nil
}

// DescribeStranded says what is wrong with a table of Stranded, and what to do.
func DescribeStranded(table string, writer, reserve *Server) string {
	return fmt.Sprintf("%s has none of the rows that %s has in %s, which no server publishes (run anywriter doctor, or make the table UNLOGGED if its rows needn't replicate)",
		reserve, writer, table)
}

// WhyNotFollowing says that the server has no subscription to a provider, or a disabled one. Otherwise it returns "".
func (s *Server) WhyNotFollowing(provider *Server) string {
	subscriptions := s.SubscriptionsTo(provider)
	if len(subscriptions) == 0 {
		return fmt.Sprintf("%s has no subscription to %s", s.Name, provider.Name)
	}
	for _, sub := range subscriptions {
		if !sub.IsEnabled {
			return fmt.Sprintf("the subscription %s of %s to %s is disabled", sub.Name, s.Name, provider.Name)
		}
	}
	return ""
}

func setOf(names []string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return set
}
