package dsql_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// shop connects to a new cluster with two tables.
func shop(t *testing.T) *pgx.Conn {
	conn := simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1, DSQL: true}), 1)
	simbed.Exec(t, conn, "create table items (id int primary key, name text, price numeric, photo bytea, doc json)")
	simbed.Exec(t, conn, "create table orders (id bigint not null, item int, amount int not null)")
	return conn
}

// numbered repeats a format for the numbers from 1 to n.
func numbered(format string, n int) string {
	var parts []string
	for i := range n {
		parts = append(parts, fmt.Sprintf(format, i+1))
	}
	return strings.Join(parts, ", ")
}

func TestRefusedStatements(t *testing.T) {
	conn := shop(t)
	for _, sql := range []string{
		"create domain labels as text[]", "create domain more_labels as labels", "create domain blob as bytea",
		"create view lists as select array[1] as l", "create sequence counter cache 1",
		"create domain long_name as varchar(65536)", "create domain longer_name as long_name", "create view long_names as select ''::char(4097)",
	} {
		simbed.Exec(t, conn, sql)
	}
	for line := range strings.Lines(strings.TrimSpace(`
		truncate items | 0A000 unsupported statement: Truncate
		vacuum analyze items | 0A000 VACUUM
		reindex table items | 0A000 Reindex
		explain merge into items using orders on true when matched then delete | 0A000 MERGE
		listen news | 0A000 Listen
		lock items | 0A000 unsupported statement: Lock
		do $$ begin end $$ | 0A000 Do
		prepare p as select 1 | 0A000 Prepare
		deallocate p | 0A000 DEALLOCATE
		discard all | 0A000 Discard
		declare c cursor with hold for select 1 | 0A000 DeclareCursor
		alter system reset all | 0A000 AlterSystem
		release s | 0A000 unsupported transaction statement: RELEASE
		prepare transaction 'a' | 0A000 PREPARE TRANSACTION
		start transaction read only, isolation level read committed | 0A000 Unsupported isolation level: READ COMMITTED
		set transaction isolation level serializable | 0A000 SERIALIZABLE
		set transaction read write | 0A000 parameter "TRANSACTION"
		set session characteristics as transaction read only | 0A000 SESSION CHARACTERISTICS
		alter role admin set work_mem = '1MB' | 0A000 "work_mem"
		select * from (select id from items for share) s | 0A000 locking clauses
		with l as (select id from items for no key update) delete from orders | 0A000 locking clauses
		create view v as select id from items for share | 0A000 locking clauses
		create function f() returns int language sql as 'select id from items for share' | 0A000 locking clauses
		create function f() returns int begin atomic select id from items for share; end | 0A000 locking clauses
		select * from items tablesample bernoulli (5) | 0A000 TABLESAMPLE
		select 1 where pg_catalog.pg_try_advisory_xact_lock(1) | 0A000 pg_try_advisory_xact_lock
		call sys.wait_for_job((select 'a')) | 0A000 subquery in CALL
		select pg_notify('a', 'b') | 0A000 pg_notify
		select plainto_tsquery(name) from items | 42704 "english"
		select to_tsvector('german'::regconfig, 'a') | 42704 "german"
		select '(1,1)'::point | 0A000 datatype point
		select name from items order by name collate "en_US" | 42704 "en_US"
		select * from pg_catalog.pg_locks | 0A000 pg_locks
		create extension citext | 0A000 CreateExtension
		create database d | 0A000 Createdb
		create server s foreign data wrapper w | 0A000 CreateForeignServer
		create rule r as on insert to items do nothing | 0A000 Rule
		create type e as enum () | 0A000 CREATE TYPE
		create type shell | 0A000 CREATE TYPE
		alter type e add attribute a int | 0A000 ALTER TYPE
		alter type e set schema public | 0A000 ALTER TYPE
		drop type e | 0A000 in DROP statement
		create trigger g before update on items execute function f() | 0A000 CREATE TRIGGER
		create function f() returns int language plpython3u as '' | 0A000 language plpython3u
		create procedure p() language sql as '' | 0A000 PROCEDURE
		create policy p on items using (true) | 0A000 CreatePolicy
		select 1 into t | 0A000 CreateTableAs
		create table pg_temp.t (a int) | 0A000 TEMPORARY
		create temp view v as select 1 | 0A000 CREATE VIEW
		create unlogged table t (a int) | 0A000 UNLOGGED
		create table t (a int) partition by hash (a) | 0A000 PARTITION BY
		create table t () inherits (items) | 0A000 INHERITS
		create table t (a int) with (fillfactor = 50) | 0A000 WITH
		create table t (a int) tablespace fast | 0A000 TABLESPACE
		create table t (a text collate "C") | 0A000 COLLATE
		create table t (a bigserial) | 42704 type "bigserial" does not exist
		create schema s create table t (a serial) | 42704 "serial"
		create table t (a varchar(3)[]) | 0A000 datatype character varying[] not supported
		create table t (a xml) | 0A000 datatype xml not supported
		create table t (a oid) | 0A000 datatype oid not supported
		create table t (a more_labels) | 0A000 datatype text[] not supported
		create table t (a items) | 0A000 datatype items not supported
		create table t (like lists) | 0A000 datatype integer[] not supported
		create table t (a int unique initially deferred) | 0A000 DEFERRABLE
		create table t (a int, primary key (a) deferrable) | 0A000 DEFERRABLE
		create table t (a int, exclude (a with =)) | 0A000 EXCLUDE
		create table t (a blob primary key) | 0A000 bytea is not supported in a key
		create table t (like items, unique (doc)) | 0A000 json is not supported in a key
		create table t (a int generated always as identity (cache 1)) | 0A000 datatype integer not supported, identity
		create table t (a bigint generated always as identity) | 0A000 without an explicit cache size
		create table t (a bigint generated always as identity (cache 20)) | 22023 CACHE (20)
		alter table items add a labels | 0A000 datatype text[] not supported
		alter table items add a int references items | 0A000 with constraint
		alter table items add unique (name) | 0A000 ADD CONSTRAINT
		alter table orders add primary key (id) | 0A000 ADD CONSTRAINT
		alter table items add check (id > 0) | 0A000 ADD CONSTRAINT
		alter table items validate constraint c | 0A000 VALIDATE CONSTRAINT
		alter table items drop name, alter price type int | 0A000 SET DATA TYPE
		alter table items alter name set not null | 0A000 SET NOT NULL
		alter table items drop id | 0A000 cannot drop primary key column id
		alter table items drop constraint items_pkey | 0A000 primary key constraint
		alter table items enable row level security | 0A000 ROW LEVEL SECURITY
		alter table items set (fillfactor = 50) | 0A000 ALTER TABLE
		alter table orders alter amount add generated always as identity (cache 1) | 0A000 must be bigint
		create unique index on items (name) | 0A000 please use CREATE INDEX ASYNC
		create index async concurrently on items (name) | 0A000 CONCURRENTLY
		create index async on items using btree (name) | 0A000 USING
		create index async on items (name desc) | 0A000 sort order
		create index async on items (name, photo) | 0A000 bytea is not supported in a key
		create index async on items ((doc::jsonb)) | 0A000 jsonb is not supported in a key
		create index async on items (id, id, id, id, id, id, id, id, id) | 54011 more than 8
		create table t (a varchar(65536)) | 54000 65535 bytes
		create table t (a char(4097)) | 54000 4096 bytes
		alter table items add a character varying(65536) | 54000 65535 bytes
		create table t (a longer_name) | 54000 65535 bytes
		create table t (like long_names) | 54000 4096 bytes
		alter function f immutable | 0A000 AlterFunction
		alter routine f set search_path = public | 0A000 AlterFunction
		grant usage on schema app, public to clerk | 0A000 feature not supported on system entity
		revoke create on schema public from public | 0A000 system entity
		grant connect on database postgres to clerk | 0A000 unsupported object type in GRANT
		alter user clerk login encrypted password 'a' | 0A000 PASSWORD
		alter role clerk set search_path = app | 0A000 for a role
		alter index items_pkey rename to k | 0A000 RENAME
		alter table items alter name set compression lz4 | 0A000 SET COMPRESSION
		alter table items disable trigger g | 0A000 ALTER TABLE
		drop trigger g on items | 0A000 in DROP statement
		create sequence s | 0A000 without an explicit cache size
		create sequence s as int cache 1 | 0A000 must be bigint
		alter sequence counter cache 65535 | 22023 CACHE (65535)`)) {
		sql, want, _ := strings.Cut(strings.TrimSpace(line), " | ")
		t.Run(sql, func(t *testing.T) {
			refusal := simbed.Fails(t, conn, want[:5], sql)
			require.Contains(t, refusal.Message, want[6:])
			require.NotEmpty(t, refusal.Hint)
		})
	}
}

func TestAcceptedStatements(t *testing.T) {
	conn := shop(t)
	for sql := range strings.Lines(strings.TrimSpace(`
		create domain amount as numeric(10, 2) check (value > 0)
		create table every_type (a smallint, b real, c double precision, d char(2), e varchar, f date, g time, h timetz, i timestamp(3), j timestamptz, k interval day, l boolean, m uuid, n jsonb, o amount, p text storage plain)
		create table lines (id bigint generated by default as identity (cache 65536 start 5) primary key, item int references items match full on delete cascade deferrable initially deferred, twice bigint generated always as (id * 2) stored, unique (item) include (twice))
		create table copies (like items including all)
		create schema app create table notes (id int) create view one as select 1
		create sequence big as bigint cache 5000000000
		alter sequence big restart with 7 cache 1
		create view cheap with (security_barrier) as select * from items where price < 5
		alter view cheap reset (security_barrier)
		create function twice(int) returns int language SQL immutable set search_path = public as 'select $1 * 2'
		create function three() returns int return 3
		create statistics item_stats on name, price from items
		alter statistics item_stats set statistics 50
		alter statistics if exists absent set statistics 50
		select 1 / count(*) from pg_statistic_ext where stxstattarget = 50
		analyze items
		drop statistics item_stats
		create role clerk login
		grant select on items to clerk
		grant usage on schema app to clerk
		grant select on all tables in schema public to clerk
		alter role clerk reset work_mem
		alter role clerk reset all
		create table longest (a varchar(65535), b char(4096))
		alter table items disable trigger all
		alter table items enable trigger all
		alter table items disable trigger user, enable trigger user
		drop trigger if exists g on items cascade
		alter table items alter name set storage default
		create function four() returns int return 4
		alter function four rename to five
		alter function five owner to admin
		alter function five set schema app
		alter default privileges in schema public grant select on tables to clerk
		comment on column items.name is 'for share'
		create index async on items (lower(name), price nulls first) include (photo) where price > 0
		create unique index async "using" on orders (id) nulls not distinct
		alter table orders add constraint one_id unique using index "using"
		alter table items add column note text null, add if not exists weight numeric
		alter table items alter note set storage external, alter note set default 'a', alter weight drop default
		alter table orders alter amount drop not null
		alter table orders alter id add generated always as identity (cache 1)
		alter table orders alter id set generated by default set cache 65536
		alter table orders alter id drop identity
		alter table orders add constraint known foreign key (item) references items not valid
		alter table async orders validate constraint known
		alter table orders drop constraint known
		alter table items rename note to remark
		alter table items drop column remark
		alter table copies rename to spares
		alter table spares set schema app
		alter table app.spares owner to admin
		insert into items (id, name) values (1, 'a'), (2, 'b') on conflict (id) do update set name = 'c' returning id
		insert into lines (item) values (1)
		delete from items where id = 1
		select * from items join orders on item = items.id for update of items
		select * from items for key share
		with recursive r (n) as (select 1 union select n + 1 from r where n < 3) select sum(n) over (), count(*) from r, lateral (select n) l (m) group by grouping sets ((n), ())
		select array[1], '10.0.0.1'::inet, 'a' collate "C", 'a' collate pg_catalog.default, twice(three())
		explain (analyze, verbose) select * from items
		copy items to stdout
		select from pg_class, pg_namespace, pg_attribute, pg_index, pg_constraint, pg_roles limit 1
		select from pg_type t join pg_proc p on p.oid = t.typreceive, pg_database limit 1
		select count(*) from information_schema.columns
		begin isolation level repeatable read, read only; set local role admin; set constraints all deferred; commit
		set time zone 'Europe/Paris'; set names 'UTF8'; set enable_seqscan = off; set "DateStyle" = iso; set app.tenant = 1
		deallocate all
		reset all
		select * from simnode.nodes
		drop view cheap
		drop function twice
		drop schema app cascade
		drop table every_type
		drop domain amount`)) {
		assert.NoError(t, conn.PgConn().Exec(t.Context(), sql).Close(), sql)
	}
}

func TestPlainNumericColumnsHaveSixDecimals(t *testing.T) {
	conn := shop(t)
	simbed.Exec(t, conn, "alter table items add weight decimal, add exact numeric(30, 8)")
	simbed.Exec(t, conn, "insert into items (id, price, weight, exact) values (1, 1.23456789, 2, 1.23456789)")
	require.Equal(t, "1.234568 2.000000 1.23456789 1.23456789", simbed.Value(t, conn, "select concat_ws(' ', price, weight, exact, 1.23456789::numeric) from items"))
	simbed.Fails(t, conn, "22003", "update items set price = 1e12")
}

func TestLengthsOfStringsCountBytes(t *testing.T) {
	conn := shop(t)
	simbed.Exec(t, conn, "create table t (v varchar, bounded varchar(40000), c char(4096), free text)")
	simbed.Exec(t, conn, "insert into t values (repeat('a', 65535), repeat('é', 32767), repeat('é', 2048), repeat('a', 65536))")
	for _, column := range []string{"v", "bounded", "c"} {
		simbed.Fails(t, conn, "54000", fmt.Sprintf("update t set %s = %[1]s || 'é'", column))
	}
	simbed.Fails(t, conn, "54000", "insert into t (v) select free from t")
	for _, sql := range []string{"create domain word as varchar", "create domain noun as word", "create table nouns (n noun)", "insert into nouns select v from t"} {
		simbed.Exec(t, conn, sql)
	}
	simbed.Fails(t, conn, "54000", "insert into nouns select free from t")
}

func TestSequenceOfNoIntegerTypeIsInvalid(t *testing.T) {
	simbed.Fails(t, shop(t), "22023", "create sequence s as numeric cache 1")
}

func TestDisabledTriggersLeaveForeignKeysInForce(t *testing.T) {
	conn := shop(t)
	simbed.Exec(t, conn, "create table lines (item int references items)")
	simbed.Exec(t, conn, "alter table lines disable trigger all")
	simbed.Fails(t, conn, "23503", "insert into lines values (1)")
}

func TestRefusalIsAnErrorOfItsStatement(t *testing.T) {
	conn := shop(t)
	simbed.Fails(t, conn, "0A000", "begin; insert into items values (1); commit; begin; truncate items; commit")
	simbed.Fails(t, conn, "25P02", "savepoint s")
	simbed.Fails(t, conn, "25P02", "rollback to s")
	simbed.Exec(t, conn, "rollback")
	require.Equal(t, 1, simbed.Ask(t, conn, "select count(*) from items"))
	require.EqualValues(t, 31, simbed.Fails(t, conn, "42704", "select 'é'; create table t (a serial)").Position)
}

func TestLimitsOfASchema(t *testing.T) {
	conn := shop(t)
	simbed.Fails(t, conn, "54011", "create table wide ("+numbered("c%d int", 256)+")")
	simbed.Exec(t, conn, "create table wide ("+numbered("c%d int", 255)+", primary key ("+numbered("c%d", 8)+"), "+numbered("unique (c%d)", 23)+")")
	simbed.Fails(t, conn, "54011", "alter table wide add extra int")
	simbed.Fails(t, conn, "54011", "create table wider (like wide, extra int)")
	simbed.Fails(t, conn, "54011", "create table long_key (like wide, unique ("+numbered("c%d", 9)+"))")
	simbed.Fails(t, conn, "54000", "create index async on wide (c30)")
	for i := range 9 {
		simbed.Exec(t, conn, fmt.Sprintf("create schema s%d", i))
	}
	simbed.Fails(t, conn, "54000", "create schema one_more")
	simbed.Exec(t, conn, "create schema if not exists s1")
	simbed.Fails(t, conn, "3F000", "create table one_more.t ()")
}

func TestLimitOfTables(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	simbed.Virtual(t, simnode.Config{Nodes: 1, DSQL: true}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		for i := range 999 { // Virtual has created one
			simbed.Exec(t, conn, fmt.Sprintf("create table t%d ()", i))
		}
		simbed.Fails(t, conn, "54000", "create table one_more ()")
	})
}
