package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

func TestCheckFindsEachKindOfDifference(t *testing.T) {
	m := startShop(t, 3)
	n1, n2, n3 := m.servers[0], m.servers[1], m.servers[2]
	const lines = `"Order's ""Lines"""`
	m.exec(n1, "insert into "+lines+" (code) select g from generate_series(1, 5000) g")
	m.exec(n2, "alter database postgres set timezone = 'Asia/Tokyo'", "alter database postgres set datestyle = 'German'")
	for _, s := range m.servers {
		m.exec(s, "create schema local; create table local.versions as select random()")
	}
	load := m.startCustomers()
	assert.Regexp(t, "(?s)"+`Order's.*5000 rows.*local.versions.*No differences`, m.succeeds("mesh check"))

	for _, c := range []struct{ change, undo, want string }{
		{"alter table orders add extra int", "alter table orders drop extra", "has the column extra of public.orders"},
		{"alter table orders alter note set default 'y'", "alter table orders alter note drop default", "column note of public.orders.*default 'y'"},
		{"alter table orders add constraint c check (id > 0)", "alter table orders drop constraint c", `has the constraint CHECK \(\(id > 0\)\) of public.orders`},
		{"create index i on orders (note)", "drop index i", `has the index btree \(note\) of public.orders`},
		{"create table local.t ()", "drop table local.t", "has the table local.t"},
		{"alter sequence orders_id_seq increment 3", "alter sequence orders_id_seq increment 1", "sequence public.orders_id_seq.*increment 3"},
	} {
		m.exec(n3, c.change)
		assert.NotContains(t, m.fails("mesh check", "Difference: "+n3.Addr()+".*"+c.want), "Difference: "+n2.Addr())
		m.exec(n3, c.undo)
	}
	m.exec(n1, "alter table "+lines+` alter "the id" restart 4000`)
	m.fails("mesh check", "Difference: "+n1.Addr()+".*sequence.*4000")
	m.exec(n1, "alter table "+lines+` alter "the id" restart 6000`)

	m.execLocally(n2, "delete from "+lines+` where "the id" = 17; update `+lines+` set code = 'changed' where "the id" = 4321`)
	m.execLocally(n3, "insert into "+lines+" overriding system value values (-5, 'own')")
	m.fails("mesh check", `(?s)Difference: `+n2.Addr()+`.*Order's.*missing.*\(17\).*changed.*\(4321\).*Difference: `+n3.Addr()+`.*extra.*\(-5\)`)
	code, stdout, _ := command(t, "mesh", "check", "--json", m.dsn())
	assert.Equal(t, exitFailed, code)
	var report struct {
		Version     int
		Equal       bool
		Differences []struct {
			Kind, Table string
			Servers     []string
			Missing     []string `json:"missing_keys"`
		}
	}
	require.NoError(t, json.Unmarshal([]byte(stdout), &report), stdout)
	assert.Equal(t, `{1 false [{rows public.`+lines+` [`+n2.Addr()+` `+n1.Addr()+`] [(17)]} {rows public.`+lines+` [`+n3.Addr()+` `+n1.Addr()+`] []}]}`, fmt.Sprint(report))

	m.execLocally(n3, "insert into events values (7)")
	m.fails("mesh check", `public.early_events.*extra there: \(7\)`)

	if m.isPglogical {
		m.exec(n3, "select pglogical.replication_set_remove_table('default', 'counter')")
	} else {
		m.exec(n3, "alter publication mesh set table orders, events, "+lines)
	}
	m.fails("mesh check", "Difference: "+n1.Addr()+" gets no changes of public.counter from "+n3.Addr())
	load.stop()
	assert.Empty(t, load.errors)
}

func TestCheckCallsNoTableEqualThatItHasNotCompared(t *testing.T) {
	m := startShop(t, 2)
	n1, n2 := m.servers[0], m.servers[1]
	open := m.connect(n1)
	require.NoError(t, open.Exec(t.Context(), "begin; insert into orders default values").Close())
	output := m.timesOut("mesh check", fmt.Sprintf("public.orders.*not compared.*process %d", open.PID()))
	assert.NotContains(t, output, "No differences")
	require.NoError(t, open.Exec(t.Context(), "rollback").Close())

	// A policy would hide the same rows on all servers.
	for _, s := range m.servers {
		m.exec(s, "alter table counter enable row level security; grant pg_read_all_data to app")
	}
	m.fails("mesh check", "BYPASSRLS", "user=app")

	m.alter(n2, n1, "disable")
	assert.NotContains(t, m.fails("mesh check", "(?s)not compared.*is disabled"), ": equal")
}

// TestCheckOfLargeTables produces the figures of docs/benchmarks.md.
func TestCheckOfLargeTables(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	m := startShop(t, 3)
	m.startCustomers()
	filled := 0
	for _, rows := range []int{100_000, 1_000_000} {
		for _, s := range m.servers {
			m.execLocally(s, fmt.Sprintf(`insert into "Order's ""Lines""" overriding system value select -g, md5(g::text) from generate_series(%d, %d) g`, filled+1, rows))
		}
		filled = rows
		m.succeeds("mesh check --timeout 2m") // the subscriptions must first skip those rows
		began := time.Now()
		output := m.succeeds("mesh check")
		t.Logf("%d equal rows: %v; %s", rows, time.Since(began), output[strings.LastIndex(output, "No differences"):])
	}
	m.execLocally(m.servers[2], `delete from "Order's ""Lines""" where "the id" = -777777`)
	began := time.Now()
	m.fails("mesh check", `missing.*\(-777777\)`)
	t.Logf("%d rows, of which one is missing: %v", filled, time.Since(began))
}

func TestMeshCommandsRefuseWhatTheyDoNotKnow(t *testing.T) {
	servers := startPublishers(t, 2)
	both, dsn := []string{"mesh check", "mesh handover"}, drivertest.Listed(servers, "engine=mesh", "writer_order=listed")
	expectOf(t, both, dsn, exitFailed, "no subscriptions to each other")
	expectOf(t, both, servers[0].DSN(), exitFailed, "fewer than two primary servers")
	expectOf(t, both, drivertest.Listed(servers, "engine=synchronous"), exitFailed, "engine=synchronous")
	expectOf(t, both, servers[0].Bouncer(t, pgtest.BouncerOptions{}).DSN(), exitFailed, "is a pooler")

	subscribeAll(t, servers)
	expectOf(t, []string{"mesh handover"}, dsn, exitFailed, "lacks the table anywriter.writer.*mesh install")
	expectOf(t, []string{"mesh check"}, dsn, exitOK, "the writer "+servers[0].Addr())

	runScript(t, servers[1], "update pg_extension set extname = 'pgactive'") // an imitation
	expectOf(t, both, dsn, exitFailed, "runs pgactive")
}
