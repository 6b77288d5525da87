package main

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

const patientDoctor = "doctor --timeout=1m"

func TestDoctorFindsDifferentSchemas(t *testing.T) {
	m := startShop(t, 2)
	n1, n2 := m.servers[0], m.servers[1]
	m.exec(n1, "alter table orders add extra int; create unique index on orders (note); create index on orders (at)")
	m.exec(n2, "alter table counter alter n type bigint")
	expectOf(t, statusAndDoctor, m.dsn("user=app"), exitFailed,
		`(?s)`+n2.Addr()+`.*column n of public.counter as bigint.*lacks the column extra of public.orders.*lacks the unique index btree \(note\)`)
	m.exec(n2, "alter table orders add extra int; create unique index other_name on orders (note); alter table counter alter n type int")
	expectOf(t, statusAndDoctor, m.dsn("user=app"), exitOK, "")
}

func TestDoctorSeparatesSequences(t *testing.T) {
	m := startShop(t, 3)
	n2, n3 := m.servers[1], m.servers[2]
	for _, s := range m.servers {
		m.exec(s, "create schema local; create table local.versions (id serial primary key)") // the role app can't read its sequence
		m.exec(s, "alter sequence orders_id_seq as bigint")                                   // wider than its column, as after a plain CREATE SEQUENCE
	}
	load := m.startCustomers()
	assert.Regexp(t, "note .*public.orders_id_seq.*\n.*anywriter mesh handover", m.succeeds(patientDoctor, "user=app"))
	m.fails(patientDoctor, "PROBLEM .*public.orders_id_seq", "max_writers=2")

	m.exec(n3, "alter system set default_transaction_read_only = on", "select pg_reload_conf()")
	output := m.fails(patientDoctor, "PROBLEM .*public.orders_id_seq", "failover_delay=1m")
	assert.NotContains(t, output, "versions_id_seq")
	m.runPrinted(output[strings.Index(output, "\ncluster\n"):])
	assert.NotContains(t, m.succeeds(patientDoctor, "failover_delay=1m"), "_id_seq")
	load.finish()
	m.exec(n2, "insert into orders default values")
	m.exec(n3, "insert into orders default values")

	m.exec(n2, "alter system set default_transaction_read_only = on", "select pg_reload_conf()")
	m.fails(patientDoctor, "PROBLEM .*failover_delay.*no reserve is writable.*\n.*--keep-writable", "failover_delay=0")
	m.succeeds("mesh handover --keep-writable --to " + m.servers[0].Addr())
	m.succeeds(patientDoctor, "failover_delay=0")
}

// The reserve stands for a server that was rebuilt after the others had got their ranges.
func TestDoctorFindsASequenceBehindItsRows(t *testing.T) {
	m := startShop(t, 2)
	writer, reserve := m.servers[0], m.servers[1]
	m.exec(writer, "insert into orders (id) values (1), (2)", "alter sequence orders_id_seq minvalue 700000000 start 700000000 restart")
	m.await(reserve, "select count(*) from orders", "2")
	output := m.fails(patientDoctor, "PROBLEM .*public.orders_id_seq", "failover_delay=1m")
	m.runPrinted(output[strings.Index(output, "\ncluster\n"):])
	m.succeeds(patientDoctor, "failover_delay=1m")
	m.exec(reserve, "insert into orders default values")
}

// It also follows the guide's steps for a migration.
func TestDoctorBringsTheRowsOfAnUnsubscribedTable(t *testing.T) {
	m := startShop(t, 3)
	m.succeeds("mesh handover --to " + m.servers[1].Addr())
	writer := m.servers[1]
	load := m.startCustomers()
	for _, s := range []*pgtest.Server{m.servers[0], m.servers[2], writer} {
		m.exec(s, `create table "Late ones" (id int primary key)`, "alter table orders add cents int default 5")
	}
	m.exec(writer, "update orders set cents = cents * 100")
	m.exec(writer, `insert into "Late ones" select generate_series(1, 100)`)
	m.fails("mesh handover", `Late ones`)
	m.fails("mesh check", `Difference: .*Late ones`)
	if m.isPglogical { // its copy would fail on the read-only server, and stop the subscription
		_, output := m.command(patientDoctor)
		assert.NotContains(t, output, "synchronize_data => true);")
		assert.Contains(t, output, "mesh handover --keep-writable --to "+writer.Addr())
		m.succeeds("mesh handover --keep-writable --to " + writer.Addr())
	}
	_, output := m.command(patientDoctor)
	require.Contains(t, output, "-- On "+writer.Addr())
	m.runPrinted(output)
	for _, s := range m.servers {
		m.await(s, `select count(*) from "Late ones"`, "100")
	}
	m.until("the copies to end", func() bool { _, output := m.command(patientDoctor); return !strings.Contains(output, "Late ones") })
	load.finish()
}

func TestAdviceAfterTheWritersCrash(t *testing.T) {
	m := startShop(t, 3)
	require.NoError(t, m.servers[0].Kill())
	for _, line := range statusAndDoctor {
		output := m.fails(line, "(?i)start "+m.servers[0].Addr()+".*anywriter mesh handover --lost")
		assert.NotRegexp(t, "(?i)drop the subscriptions to|promote|disabled subscription", output)
	}
}

func TestOvertakenReserveIsLoggedAndCounted(t *testing.T) {
	m := startShop(t, 2)
	reserve := m.servers[1]
	config, err := cluster.ParseConfig(m.dsn("user=app", "min_idle=1"))
	require.NoError(t, err)
	var log runningCommand
	config.Logger = slog.New(slog.NewTextHandler(&log, nil))
	pool, err := cluster.Open(t.Context(), config)
	require.NoError(t, err)
	defer pool.Close()
	overtaken := func() string { n := pool.Stats().Nodes; return fmt.Sprint(n[0].Overtaken, n[1].Overtaken) }
	assert.Equal(t, "false false", overtaken())

	m.exec(reserve, `begin; set local anywriter.recording = on; update anywriter.writer set record = record::jsonb || '{"overtaken": true}'; commit`)
	warning := reserve.Addr() + " is an overtaken reserve"
	m.awaitOutput(&log, warning)
	assert.Equal(t, "false true", overtaken())
	_, output := m.command(patientDoctor)
	assert.Equal(t, 1, strings.Count(output, "mesh accept"), output)
	m.succeeds("mesh accept")
	m.until("the end of the alert", func() bool { return overtaken() == "false false" })
	assert.Equal(t, 1, strings.Count(log.String(), warning))
}
