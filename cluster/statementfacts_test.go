package cluster

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"

	"github.com/anywriter/anywriter/cluster/internal/exchange"
	"github.com/anywriter/anywriter/cluster/internal/sessionstate"
	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/cluster/internal/wire/prepared"
)

// The rules in this file depend on what a statement does. A word in a name, a string or a comment
// must not change their results, and a comment between two keywords must not either.

func TestSetupThatSetsReadOnly(t *testing.T) {
	for _, c := range []struct {
		sql, arg string
		want     bool
	}{
		{"set default_transaction_read_only = on", "", true},
		{"set session characteristics as transaction read only", "", true},
		{"set session characteristics as transaction read write", "", true},
		{"select set_config($1, 'on', false) -- of the replica", "default_transaction_read_only", true},
		{"set role readonly", "", false},
		{"set search_path = app -- only this schema", "", false},
		{"select set_config('app.tenant', $1, false)", "only-shoes", false},
	} {
		var h handleSetup
		h.add(exchange.Setting{SQL: c.sql, Args: [][]byte{[]byte(c.arg)}})
		assert.Equal(t, c.want, h.commands.SetsReadOnly(), c.sql)
	}
}

// workloadOf returns the work of a statement. begin is the BEGIN of a pending transaction, or "".
func workloadOf(begin, sql string) *workload {
	w := &workload{cluster: &Cluster{refusedByWorker: prepared.NewTexts()}, route: &route{}, tx: &transaction{}, op: &operation{}, hints: &hints{}}
	w.cluster.config.Nodes = []NodeConfig{{Conn: &pgx.ConnConfig{}}}
	w.op.SQL = sql
	if begin != "" {
		w.tx.begin(begin, "")
	}
	return w
}

func TestLockUseOfStatements(t *testing.T) {
	for _, c := range []struct {
		begin, sql string
		want       sessionstate.LockUse
	}{
		{"begin isolation level serializable", "select 1", sessionstate.Locks},
		{"begin /* need not be serializable */", "select 1", sessionstate.NoLocks},
		{"", "start transaction isolation level SERIALIZABLE", sessionstate.Locks},
		{"", "set default_transaction_isolation = 'serializable'", sessionstate.Locks},
		{"", "select set_config('transaction_isolation', 'serializable', true)", sessionstate.Locks},
		{"", "savepoint serializable_part", sessionstate.PrefersLockNode},
		{"", "begin; insert into t values ('serializable')", sessionstate.PrefersLockNode},
		{"", "select pg_advisory_unlock(1)", sessionstate.NoLocks},
		{"", "select pg_advisory_unlock(id) from held_advisory_locks", sessionstate.NoLocks},
		{"", "select pg_advisory_unlock(1), pg_advisory_lock(2)", sessionstate.Locks},
		{"", "select pg_advisory_unlock(1), pg_notify('done', '')", sessionstate.Locks},
		{"", "lock table t -- before pg_advisory_unlock", sessionstate.Locks},
		{"", "select to_regclass('t')", sessionstate.PrefersLockNode},
		{"", "select to_region from routes", sessionstate.NoLocks},
	} {
		assert.Equal(t, c.want, workloadOf(c.begin, c.sql).lockUse(), "%s; %s", c.begin, c.sql)
	}
}

func TestAccessOfStatements(t *testing.T) {
	for _, c := range []struct {
		begin, sql string
		want       nodestate.Access
	}{
		{"begin read write", "select 1", nodestate.ReadWrite},
		{"begin read /* and */ write", "select 1", nodestate.ReadWrite},
		{"begin -- may read writers' rows", "select 1", nodestate.MayWrite},
		{"begin", "set transaction read write", nodestate.ReadWrite},
		{"begin", "set local application_name = 'only a test'", nodestate.MayWrite},
		{"", "comment on table t is 'read write'", nodestate.Write},
		{"", "alter system set work_mem = '8MB'", nodestate.ReadWrite},
		{"", "alter /* all */ system reset all", nodestate.ReadWrite},
		{"", "alter table t alter system_id type bigint", nodestate.Write},
	} {
		assert.Equal(t, c.want, workloadOf(c.begin, c.sql).Access(), "%s; %s", c.begin, c.sql)
	}
}

func TestScopeOfStatements(t *testing.T) {
	for sql, want := range map[string]nodestate.Scope{
		"select relname from pg_class":                 nodestate.PreferCoordinator,
		`select * from "information_schema".tables`:    nodestate.PreferCoordinator,
		"select to_regclass('t')":                      nodestate.PreferCoordinator,
		"select 'pg_class'::regclass":                  nodestate.PreferCoordinator,
		"select jpg_url, to_region from photos":        nodestate.Default,
		"select 1 from t -- not in information_schema": nodestate.Default,
	} {
		assert.Equal(t, want, workloadOf("", sql).Scope(), sql)
	}
	for sql, want := range map[string]bool{
		"do $$ begin perform pg_advisory_xact_lock(1); end $$":     true,
		"do $$ begin execute 'select pg_advisory_lock(1)'; end $$": true,
		"do $$ begin delete from travel_advisory_notes; end $$":    false,
		"call send_advisory_mail()":                                false,
	} {
		assert.Equal(t, want, wrongOnWorker(workloadOf("", sql).op), sql)
	}
}
