package simnode_test

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

// ddlSchema is what all tables of BenchmarkDDL share.
const ddlSchema = `create table tenant (id int primary key);
	create table log (day int, n int, primary key (day, n)) partition by range (day);
	create function touch() returns trigger language plpgsql as 'begin return new; end'`

// ddlSteps build a schema, change it and take it apart. Each is sent once for each table, with the
// table's number in place of #.
var ddlSteps = []struct{ name, sql string }{
	{"create-type", "create type e# as enum ('a', 'b')"},
	{"create-table", `create table t# (id serial primary key, tenant int references tenant, name text not null unique,
		state e# default 'a', n int check (n >= 0), at timestamptz default now())`},
	{"create-index", "create index i# on t# (lower(name)) where n > 0"},
	{"create-policy", "create policy p on t# using (tenant = current_setting('app.tenant')::int)"},
	{"enable-security", "alter table t# enable row level security"},
	{"create-trigger", "create trigger g before update on t# for each row execute function touch()"},
	{"create-function", "create function f#(a int) returns int return a + #"},
	{"create-view", "create view v# as select id, name from t# where n > 0"},
	{"comment", "comment on table t# is 'a table'"},
	{"grant", "grant select on t# to public"},
	{"add-column", "alter table t# add column c int default 0"},
	{"add-missing-column", `do $$ begin
		if not exists (select from information_schema.columns where table_name = 't#' and column_name = 'm') then
			alter table t# add column m int;
		end if; end $$`},
	{"add-missing-check", `do $$ begin
		if not exists (select from pg_constraint where conname = 'm#') then
			alter table t# add constraint m# check (m > 0);
		end if; end $$`},
	{"add-check", "alter table t# add check (c < 9)"},
	{"add-unique", "alter table t# add constraint u# unique (c)"},
	{"add-foreign-key", "alter table t# add constraint fk foreign key (c) references tenant"},
	{"drop-foreign-key", "alter table t# drop constraint fk"},
	{"drop-unique", "alter table t# drop constraint u#"},
	{"set-not-null", "alter table t# alter c set not null"},
	{"column-type", "alter table t# alter c type bigint"},
	{"rename-column", "alter table t# rename c to d"},
	{"drop-column", "alter table t# drop column d"},
	{"add-value", "alter type e# add value 'c'"},
	{"rename-value", "alter type e# rename value 'b' to 'd'"},
	{"replace-view", "create or replace view v# as select id, name from t# where n > 1"},
	{"rename-table", "alter table t# rename to r#"},
	{"truncate", "truncate r#"},
	{"drop-policy", "drop policy p on r#"},
	{"drop-trigger", "drop trigger g on r#"},
	{"drop-function", "drop function f#"},
	{"drop-index", "drop index i#"},
	{"drop-view", "drop view v#"},
	{"drop-table", "drop table r#"},
	{"drop-type", "drop type e#"},
	{"create-partition", "create table log# partition of log for values from (#0) to (#9)"},
	{"drop-partition", "drop table log#"},
}

// BenchmarkDDL runs ddlSteps on one database with 300 tables and on ten with 30, on three nodes and
// on PostgreSQL. For each step it reports the time with 300 tables, and how many times that with 30
// it is: 10 if a statement's cost doesn't depend on the other tables. The simulator's time is the
// processor time of this process, and each database has a server of its own.
//
//	go test ./simnode -run '^$' -bench DDL/autocommit -benchtime 2x
//
// Partitions of one table do depend on each other: each new one is compared with all the others, and
// each change rewrites the parent's list. These statements look at every object of the database: any DDL
// once an event trigger exists, ALTER SCHEMA … RENAME, DROP EXTENSION, DROP ROLE, DROP OWNED, and SET
// CONSTRAINTS with a name.
func BenchmarkDDL(b *testing.B) {
	for _, mode := range []string{"autocommit", "transaction"} {
		b.Run(mode+"/simnode", func(b *testing.B) {
			run := ddlRun{b: b, inTransaction: mode == "transaction", clock: longtest.CPUTime}
			run.measure(func() string {
				sim, err := simnode.Start(b.Context(), simnode.Config{})
				require.NoError(b, err)
				b.Cleanup(func() { require.NoError(b, sim.Close()) })
				return toNode(sim, 1)
			})
		})
		b.Run(mode+"/postgresql", func(b *testing.B) {
			began := time.Now()
			run := ddlRun{b: b, inTransaction: mode == "transaction", clock: func() time.Duration { return time.Since(began) }}
			run.measure(func() string { return pgtest.Start(b, pgtest.Options{}).DSN() })
		})
	}
}

// ddlRun is BenchmarkDDL for one kind of server.
type ddlRun struct {
	b             *testing.B
	inTransaction bool // inTransaction makes each step one transaction
	clock         func() time.Duration
}

// The large database has as many tables as all small ones together.
const (
	smallDatabases = 10
	fewTables      = 30
)

// measure reports the metrics. start returns the DSN of a new server.
func (r ddlRun) measure(start func() string) {
	large := r.connect(start())
	var small []*pgx.Conn
	for range smallDatabases {
		small = append(small, r.connect(start()))
	}
	few, many := make([]time.Duration, len(ddlSteps)), make([]time.Duration, len(ddlSteps))
	for r.b.Loop() {
		for i, step := range ddlSteps {
			many[i] += r.control(large, "begin")
			// The sizes take turns, because the machine's speed changes.
			for turn, conn := range small {
				few[i] += r.control(conn, "begin") + r.onTables(conn, step.sql, 0, fewTables) + r.control(conn, "commit")
				many[i] += r.onTables(large, step.sql, turn*fewTables, fewTables)
			}
			many[i] += r.control(large, "commit")
		}
	}
	for i, step := range ddlSteps {
		r.b.ReportMetric(many[i].Seconds()*1e3/float64(r.b.N), "ms-"+step.name)
		r.b.ReportMetric(smallDatabases*many[i].Seconds()/few[i].Seconds(), "growth-"+step.name)
	}
}

// connect returns a connection to a database with ddlSchema, which has run each step once.
func (r ddlRun) connect(dsn string) *pgx.Conn {
	conn, err := pgx.Connect(r.b.Context(), dsn)
	require.NoError(r.b, err)
	r.b.Cleanup(func() { _ = conn.Close(context.Background()) })
	r.exec(conn, ddlSchema)
	for _, step := range ddlSteps {
		r.onTables(conn, step.sql, 0, 1)
	}
	return conn
}

func (r ddlRun) control(conn *pgx.Conn, sql string) time.Duration {
	if !r.inTransaction {
		return 0
	}
	return r.exec(conn, sql)
}

func (r ddlRun) onTables(conn *pgx.Conn, sql string, first, tables int) (took time.Duration) {
	for table := first; table < first+tables; table++ {
		took += r.exec(conn, strings.ReplaceAll(sql, "#", strconv.Itoa(table)))
	}
	return took
}

func (r ddlRun) exec(conn *pgx.Conn, sql string) time.Duration {
	began := r.clock()
	_, err := conn.Exec(r.b.Context(), sql)
	require.NoError(r.b, err, sql)
	return r.clock() - began
}
