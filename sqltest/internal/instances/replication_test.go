package instances

import (
	"cmp"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// replication is the product that links the servers of a mesh.
type replication interface {
	start(t testing.TB) *pgtest.Server
	// publish offers the tables of the schema public to the other servers.
	publish(t testing.TB, s *server)
	// addTable replicates a table that all servers have.
	addTable(t testing.TB, servers []*server, table string)
	// subscribe returns when the initial copy has ended.
	subscribe(t testing.TB, to, from *server, copyData bool)
	// alter enables or disables a subscription.
	alter(t testing.TB, to, from *server, action string)
	// unsubscribe also works while the provider is down.
	unsubscribe(t testing.TB, to, from *server)
	// key returns what the manual adds to a data source name for the product.
	key() string
}

// installedReplication returns PostgreSQL's own subscriptions if they can form a mesh, and otherwise pglogical.
func installedReplication() replication {
	if found, _ := pgtest.Find(); found.Major >= 16 {
		return subscriptions{}
	}
	return pglogical{}
}

type pglogical struct{}

func (pglogical) key() string { return "engine=auto" }

func (pglogical) start(t testing.TB) *pgtest.Server {
	// A subscriber that waits in the trigger answers no keepalive.
	return pgtest.StartPglogical(t, pgtest.Options{Settings: map[string]string{"wal_sender_timeout": "10min"}})
}

func (pglogical) publish(t testing.TB, s *server) {
	s.exec(t, "create extension if not exists pglogical")
	s.exec(t, "select pglogical.create_node($1, $2)", fmt.Sprint("n", s.Port()), s.conninfo())
	s.exec(t, "select pglogical.replication_set_add_all_tables('default', '{public}')")
	s.exec(t, "grant usage on schema pglogical to app; grant select on all tables in schema pglogical to app") // for discovery
}

func (pglogical) addTable(t testing.TB, servers []*server, table string) {
	for _, s := range servers {
		s.exec(t, "select pglogical.replication_set_add_table('default', $1::text::regclass)", table)
	}
}

func (pglogical) subscribe(t testing.TB, to, from *server, copyData bool) {
	name := subscription(to, from)
	to.exec(t, "select pglogical.create_subscription($1, $2, synchronize_data => $3, forward_origins => '{}')", name, from.conninfo(), copyData)
	eventually(t, func(t *assert.CollectT) {
		if !assert.Equal(t, "replicating", value[string](t, to, "select status from pglogical.show_subscription_status($1)", name)) {
			wakeManager(t, to)
		}
	})
}

func (pglogical) alter(t testing.TB, to, from *server, action string) {
	to.exec(t, "select pglogical.alter_subscription_"+action+"($1, true)", subscription(to, from))
}

func (pglogical) unsubscribe(t testing.TB, to, from *server) {
	to.exec(t, "select pglogical.drop_subscription($1)", subscription(to, from))
}

// subscriptions is PostgreSQL's own logical replication.
type subscriptions struct {
	// equalSlotNames names each slot after its reader alone, so that two servers have slots of one name.
	equalSlotNames bool
}

func (subscriptions) key() string { return "engine=mesh" }

func (subscriptions) start(t testing.TB) *pgtest.Server {
	s := pgtest.Start(t, pgtest.Options{Settings: map[string]string{
		"wal_level": "logical", "wal_retrieve_retry_interval": "200ms", "wal_receiver_status_interval": "1s",
		"max_logical_replication_workers": "8", "max_worker_processes": "16",
	}})
	if s.Major() < 16 {
		t.Skipf("origin = none needs PostgreSQL 16 or newer: set %s", pgtest.BinEnv)
	}
	return s
}

func (subscriptions) publish(t testing.TB, s *server) {
	s.exec(t, "create publication mesh for tables in schema public")
}

func (subscriptions) addTable(t testing.TB, servers []*server, table string) {
	for _, s := range servers {
		if !value[bool](t, s, "select exists (select from pg_publication_tables where schemaname || '.' || tablename = $1)", table) {
			s.exec(t, "alter publication mesh add table "+table)
		}
	}
	for _, to := range servers {
		for _, from := range without(servers, to) {
			to.exec(t, "alter subscription "+subscription(to, from)+" refresh publication with (copy_data = false)")
		}
	}
}

func (r subscriptions) subscribe(t testing.TB, to, from *server, copyData bool) {
	var slot string
	if r.equalSlotNames {
		slot = fmt.Sprint("to", to.Port())
	}
	to.exec(t, fmt.Sprintf("create subscription %s connection '%s' publication mesh with (origin = none, copy_data = %t, slot_name = %s)",
		subscription(to, from), from.conninfo(), copyData, cmp.Or(slot, subscription(to, from))))
	to.await(t, "select count(*) = 0 from pg_subscription_rel where srsubstate <> 'r'")
}

func (subscriptions) alter(t testing.TB, to, from *server, action string) {
	to.exec(t, "alter subscription "+subscription(to, from)+" "+action)
}

func (r subscriptions) unsubscribe(t testing.TB, to, from *server) {
	if !from.Running() {
		r.alter(t, to, from, "disable")
		r.alter(t, to, from, "set (slot_name = none)")
	}
	to.exec(t, "drop subscription "+subscription(to, from))
}
