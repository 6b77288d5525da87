-- The known differences between the simulator and PostgreSQL 15, as a script for
-- sqltest/pgdiff. A statement differs if, and only if, it has a reason in front of it.
-- Features that end in 0A000 and what only several nodes show are in docs/reference/sql.md.
create table t (id serial primary key, v text);
insert into t (v) values ('a'), ('b');
update t set v = 'c' where id = 1

-- Differs: rows are stored by their primary key, so an update doesn't move one.
select id from t

-- Differs: ctid is made of the row's key, for the same reason.
select ctid from t where id = 1

create type extent as (w int, h int); create function width_of(e extent) returns int return e.w

-- since 15.20
-- Differs: a field's type may change while a stored expression has a value of the row's type, if the
-- expression doesn't read that field. PostgreSQL 15.18 allows that too.
alter type extent alter attribute h type int8

create sequence s; begin; declare c scroll cursor for select nextval('s') from generate_series(1, 5); move 2 c; move prior c; commit

-- Differs: a cursor that goes back gives the rows that it gave before. PostgreSQL calls volatile
-- functions again, and its manual advises against such cursors.
select currval('s')

-- Differs: WHERE CURRENT OF works with a sorted cursor. In PostgreSQL that depends on the plan.
declare c cursor for select * from t order by v; move c; update t set v = v where current of c

-- Differs: the path of CYCLE has the types of the union. PostgreSQL fails if its sides differ.
with recursive w as (select 1::int8 n union all select 1 from w) cycle n set c using p select n from w

-- Differs: PostgreSQL computes more constant expressions before it describes a result. The
-- error is the same, but comes after the description here.
select array[[1, 2], [3]]

-- Differs: for the same reason, PostgreSQL reports the length of the branch that is left.
select case when true then 'a'::varchar(3) else 'b' end

-- Differs: plans and their costs are the simulator's own.
explain select * from t

-- Differs: pg_catalog shows descriptors and has no rows of its own to change.
update pg_class set relname = relname where relname = 't'

insert into t select i, repeat('x', i) from generate_series(200, 900) i

-- Differs: rows lie in memory, not in pages, and their size is estimated.
select pg_total_relation_size('t')

-- Differs: Hangul is ordered as Unicode says. The C library's en_US puts it before Latin.
select '가' < 'a'

-- Differs: "C" and "POSIX" are one collation here, so they don't conflict.
select 'a' collate "C" < 'b' collate "POSIX"

-- Differs: pg_column_size counts a value as it is before it is stored: uncompressed, with a header of four bytes.
select pg_column_size(v) from t where id = 1

create table mixed (a text collate "C", b text collate "und-x-icu"); insert into mixed values ('a', 'B')

-- Differs: of two columns with different collations the first decides. PostgreSQL refuses to choose (42P22).
select a < b from mixed

set standard_conforming_strings = off; create view slashed as select '\\' as s

-- Differs: definitions are always written for standard_conforming_strings = on.
select pg_get_viewdef('slashed')

-- Differs: a Unicode literal is accepted although standard_conforming_strings is off.
select U&'a'

reset standard_conforming_strings; create operator <<< (leftarg = int, rightarg = int, function = int4lt, commutator = >>>)

-- Differs: a commutator or a negator that doesn't exist yet gets no shell operator.
select count(*) from pg_operator where oprname = '>>>'

create table american (v text collate "en_US.utf8")

-- Differs: en_US is the collation of the database, so a column or an index keeps it as "default".
select collation_name from information_schema.columns where table_name = 'american'

-- Differs: PostgreSQL's comments on its own objects are its text, and are not carried over.
select obj_description('now'::regproc), obj_description('int4'::regtype)

-- Differs: the same holds for the descriptions of settings and extensions.
select short_desc, comment from pg_settings s, pg_available_extensions e where s.name = 'work_mem' and e.name = 'hstore'

-- Differs: and for the bodies of its functions in SQL, which are Go code here.
select prosrc from pg_proc where proname = 'textanycat'

prepare counted as select 1; execute counted

-- Differs: there is no choice between generic and custom plans, so neither is counted.
select generic_plans from pg_prepared_statements where name = 'counted'

create table counted as select generate_series(1, 3) as n; analyze counted

-- Differs: there are no pages and no buffers, so relpages and the counters of pg_stat and pg_statio
-- are 0, except n_live_tup. ANALYZE keeps only the number of a table's rows.
select relpages from pg_class where relname = 'counted'

-- Differs: for the same reason, pg_stats is empty.
select attname from pg_stats where tablename = 'counted'

-- Differs: TRUNCATE leaves the count, since resetting it would conflict with a concurrent ANALYZE.
truncate counted; select reltuples from pg_class where relname = 'counted'

-- Differs: the numbers are the simulator's own. They count records of the log and transactions that ask.
select pg_current_xact_id()

-- Differs: the root is correctly rounded. PostgreSQL takes the C library's, whose last digit can be off.
select array_agg(cbrt(n)) from generate_series(1, 30) n

-- Differs: only the newest version of an extension is there.
select count(*) from pg_available_extension_versions where name = 'hstore'

create role guest; grant usage on schema public to guest;
create type hidden as enum (); revoke usage on type hidden from public; set role guest

-- Differs: USAGE on types is recorded but not checked, since it guards no data.
create temporary table uses (h hidden)

reset role; create schema shut; create table shut.t (n int); create table checked (n int); set role guest

-- Differs: names of types and regclass values need no USAGE on their schema, since stored
-- expressions are kept as text and read again for each user.
select 'shut.t'::regclass

-- Differs: privileges are collected before unused WITH queries are dropped.
with unused as (table checked) select 1

reset role; create table sliced (k int) partition by list (k); create table rest partition of sliced default

-- Differs: a cursor keeps only the tables that it names from being changed, not their partitions.
do $$ declare c cursor for table sliced; begin open c; truncate rest; end $$

-- Differs: values of the type name are compared by their bytes, whatever COLLATE says.
select relname > 'D' collate "default" from pg_class where relname = 'counted'

create table wide as select generate_series(1, 900) n; create index wide_n on wide (n); analyze wide

-- Differs: a cursor goes on reading an index that is dropped. PostgreSQL refuses (55006) only if
-- its plan uses that index, and plans are the simulator's own.
do $$ declare c cursor for select from wide where n = 1; begin open c; drop index wide_n; move c; assert found; end $$

create table keyed as table wide; alter table keyed add primary key (n)

-- Differs: ctid is a hash of a primary key, so its order isn't that of insertion.
select array_agg(n order by ctid) from keyed

create table versions as select xmin as x from keyed where n = 1; alter table keyed drop constraint keyed_pkey, add primary key (n)

-- Differs: a new primary key writes the rows anew, which changes xmin. So does a new column or index of a
-- partitioned table, or of one that the transaction has written to.
select count(*) from keyed, versions where keyed.xmin = x

insert into keyed values (1) on conflict (n) do update set n = 1

-- Differs: rows keep no trace of locks, so xmax is 0 outside the RETURNING of an upsert or a DELETE.
select count(*) from keyed where xmax = 0

-- Differs: the grammar is that of a later PostgreSQL, where no parameter can have this name.
create function named_json(json text) returns int return 1

create table named (x int); create view part_of as select (null::named).x; alter table named rename x to y

-- Differs: stored SQL is text, and follows ALTER TYPE but not ALTER TABLE in the fields of a
-- value of a table's row type.
table part_of

-- Differs: in a check that reads the whole row, the table keeps its old name too.
create table whole (n int check (whole is not null)); alter table whole rename to entire; insert into entire values (1)

-- Differs: a view that reads itself ends at the limit of nested queries, with 54001 for 42P17.
create view circle as select 1 n; create or replace view circle as table circle; table circle

create extension hstore; create table maps (h hstore) partition by range (h);
create table some_maps partition of maps for values from ('a=>1') to ('b=>1')

-- Differs: the bounds of a partition are compared by < and >=, which hstore lacks (42883).
insert into maps values ('a=>2')

create type pair as (a int, b int); create table pairs (p pair primary key); create table half_known as select '(1,)'::pair p

-- Differs: a new foreign key checks the old rows as it checks new ones (23503). PostgreSQL's
-- first check, unlike its later ones, skips a composite value that has a NULL field.
alter table half_known add foreign key (p) references pairs

create table moving (k int) partition by list (k); create table moving1 partition of moving for values in (1);
create table moving2 partition of moving default; insert into moving values (1);
create function skip() returns trigger language plpgsql as 'begin return null; end';
create trigger skip before insert on moving2 for each row execute function skip(); update moving set k = 2

-- Differs: a row that moves to another partition is one update, so it stays where it was if a
-- trigger skips its insertion. PostgreSQL has deleted it by then.
table moving

-- Differs: the slash of a fraction is ordered as Unicode says, not as the C library does.
select '½' < '10'

-- Differs: a foreign key takes only values that the parent's type can hold exactly, so that the
-- parent finds them again. char(n) loses the blanks at the end of a text.
create table padded (c char(3) primary key, t text references padded); insert into padded values ('a', 'a ')

-- Differs: the zone is checked before the value. PostgreSQL returns infinity whatever the zone is.
select timestamp 'infinity' at time zone 'nowhere'

-- Differs: a zone in POSIX style has letters or angle brackets as its names. PostgreSQL takes the
-- point here for the name of a summer time.
select timestamp '2020-01-01' at time zone '12.5'

-- Differs: the functions behind casts to interval, timestamp and bit trust their type modifier,
-- which SQL's own syntax checks. Only a direct call can pass an invalid one.
select "timestamp"(timestamp '2020-01-01', 40)

-- Differs: avg keeps no sum of squares, which is what overflows in PostgreSQL.
select avg(x) from unnest('{1, 1e300}'::float8[]) x

-- Differs: the functions that make rows of JSON need the row's type only once there is a document.
select json_to_recordset(null)

-- Differs: regtype is read without the grammar, so some syntax errors count as unknown types.
select to_regtype('a-b')

-- Differs: the table of WIN1255 is that of golang.org/x/text, which has this one character more.
select convert_from('\xca', 'win1255')

-- PostgreSQL adds a warning that it has reduced the precision to 6.
select timestamp(9) '2020-01-01 00:00:00.1234567', interval(7) '1.1234567 s'

-- PostgreSQL adds a notice that the query is empty, which the input of a type can't send here.
-- pgdiff compares no notices.
select ''::tsquery

create type trimmed as (a int, b int); alter type trimmed drop attribute a

-- Differs: a dropped attribute leaves no gap, since the values of the type are written anew.
select attnum from pg_attribute join pg_type on attrelid = typrelid where typname = 'trimmed' and attname = 'b'

create type shade as enum ('dark'); create domain tint as shade

-- Differs: a domain has all operators of its base type. PostgreSQL finds none for one over an enum.
select 'dark'::tint = 'dark'::tint

create table packed (s text); alter table packed alter s set compression pglz

-- Differs: values aren't compressed, and the method isn't recorded.
select attcompression from pg_attribute where attrelid = 'packed'::regclass and attname = 's'

create table halves (k int primary key) partition by hash (k); create table half0 partition of halves for values with (modulus 2, remainder 0);
create table half1 partition of halves for values with (modulus 2, remainder 1); insert into halves select generate_series(1, 9)

-- Differs: the rows of all partitions lie in their parent, so no two have the same ctid.
select count(distinct ctid) from halves

create table ordered (a int, b int) partition by list (a); create table swapped (b int, a int); alter table ordered attach partition swapped default

-- Differs: for the same reason, an attached partition takes its parent's order of columns.
table swapped

create table owners (id int primary key); create table pets (id int primary key, owner int)

-- Differs: the columns of information_schema have the base types of its domains, and the domains'
-- names stand for those. So a view of them is written back without casts to these types.
select pg_typeof(table_name)::text from information_schema.tables limit 1

-- Differs: for the same reason, those domains check nothing.
select (-1)::information_schema.cardinal_number

create table labels (id int primary key, text text); insert into labels values (1, 'one')

-- Differs: which rows a join lets a failing expression see depends on the plan. PostgreSQL's begins
-- with the side that is empty here.
select count(*) from labels a, labels b where a.text::int > 0 and b.id = 7

-- Differs: PostgreSQL computes stable expressions to estimate rows, and reports their errors even if
-- no row gets that far.
select from labels where text = 'none' and length(text) = current_setting('search_path')::int

-- Differs: a whole row of a system catalog is a record, unless a function takes that row type.
select pg_typeof(n)::text from pg_namespace n limit 1

-- Differs: for the same reason, values that are declared with such a row type have no operators (42883).
select null::pg_namespace = null::pg_namespace

-- Differs: the views of information_schema call its functions without the schema, so every call can.
select _pg_char_max_length(25, 1)

create table land (k int, j int, primary key (k, j)) partition by list (k); create table region partition of land default partition by list (j);
create table town1 partition of region for values in (1); create table town2 partition of region default;
create table visits (k int, j int, foreign key (k, j) references region); insert into land values (1, 1)

-- Differs: a move between the partitions of a referenced partition is an update of its key, whichever
-- table the command names. PostgreSQL refuses it (0A000) unless the command names that partition.
update land set j = 2

create table lots (k int not null, id int not null) partition by list (k); create table lot (k int not null, id int generated always as identity);
alter table lots attach partition lot default

-- Differs: a partition has its parent's identity columns and no others, so an attached table loses its own.
insert into lot (k) values (1)

create table dropped (n serial, kind text); create function note_dropped() returns event_trigger language plpgsql as
$$ begin insert into dropped (kind) select object_type from pg_event_trigger_dropped_objects(); end $$;
create event trigger note_dropped on sql_drop execute function note_dropped();
create table notes (id int primary key references owners, v text); drop table notes

-- Differs: there are no TOAST tables, and foreign keys have no triggers, so none are listed as dropped.
select count(*) from dropped where kind in ('toast table', 'trigger')

-- Differs: dropped objects are found by comparing descriptors. Those that the command names come
-- first; the others aren't in the order of PostgreSQL's dependencies.
select kind from dropped where kind in ('type', 'table constraint') order by n

create schema annex; create table annex.t (id int); alter table annex.t add n int generated always as identity; truncate dropped; drop schema annex cascade

-- Differs: for the same reason, no column is listed beside its table. PostgreSQL lists one if it
-- reaches the column's sequence before the table.
select count(*) from dropped where kind = 'table column'

drop event trigger note_dropped; create function note_made() returns event_trigger language plpgsql as $$ begin
if tg_tag = 'CREATE VIEW' then alter view early rename to late; insert into dropped (kind) select object_identity from pg_event_trigger_ddl_commands(); end if;
if tg_tag = 'COMMENT' then insert into dropped (kind) select command::text from pg_event_trigger_ddl_commands(); end if; end $$;
create event trigger note_made on ddl_command_end execute function note_made(); truncate dropped; create view early as select

-- Differs: a trigger is told of objects as the command has left them, even after it has changed them.
select kind from dropped

-- Differs: only functions in C can read a pg_ddl_command, so the column has an empty placeholder.
-- PostgreSQL refuses to show it (0A000).
comment on view late is 'renamed'

drop event trigger note_made

create type hue as enum (); create table typed (t regtype default 'hue'); alter type hue rename to colour

-- Differs: a default is kept as SQL, and only a constant of regclass in it follows a renamed object (42704).
insert into typed default values

create sequence receipts; select nextval('receipts')

-- Differs: a sequence logs no values ahead, so log_cnt is 0.
select log_cnt from receipts

-- Differs: pg_collation lists no collations of the operating system, and only four of ICU.
select count(*) from pg_collation where collname = 'de-x-icu'

create view tagged as select unnest(array[1, 2]) as tag group by 1

-- Differs: a set-returning function in GROUP BY is written back as a relation of FROM.
select pg_get_viewdef('tagged')

create view rolled as select id from pets group by rollup (id)

-- Differs: ROLLUP and CUBE are written back as the GROUPING SETS that they stand for.
select pg_get_viewdef('rolled')

create view merged as select id from pets full join owners using (id)

-- Differs: a column that a FULL JOIN merges is written back as the COALESCE that it stands for.
select pg_get_viewdef('merged')

-- Differs: the SQL-standard bodies of PostgreSQL's own functions aren't kept.
select pg_get_functiondef('lpad(text, int)'::regprocedure)

-- Differs: clients come by the simulated network, so a session has no addresses, as on a Unix socket.
select inet_client_addr() is null, inet_server_port() is null

-- Differs: pg_settings lists only the settings that the simulator knows.
select count(*) from pg_settings

create function refusal(command text) returns text language plpgsql as $$ declare lines text; begin execute command;
exception when dependent_objects_still_exist then get stacked diagnostics lines = pg_exception_detail; return lines; end $$;
create sequence turns; create table elder (n int); create table younger (n int default nextval('turns'));
alter table elder alter n set default nextval('turns')

-- Differs: DROP lists dependent objects by age. A default or a generated column has no OID, so it
-- counts as being as old as its table.
select refusal('drop sequence turns')

create type mood as enum (); create table diary (m mood); create view moods as table diary

-- Differs: DROP follows dependencies between descriptors. So it reaches a view from the type of one
-- of its columns, where PostgreSQL reaches it from the table's column.
select refusal('drop type mood')

-- Differs: a body of PL/pgSQL is split into tokens before it is read, so an unterminated string is
-- reported (42601) instead of an earlier error.
do $$ declare a nowhere; begin perform 'open; end $$

create table strays (owner int references owners); set session_replication_role = replica;
insert into strays values (9); reset session_replication_role

-- Differs: a change of a column's type checks its foreign keys again, so it finds a row that got past
-- one (23503). PostgreSQL skips the check if the values stay as they are.
alter table strays alter owner type int

create domain above_zero as int check (value > 0); create table amounts (n int); create index on amounts ((n::above_zero))

-- Differs: every node computes the keys of an index while it applies the log, where nothing may
-- fail. So a cast to a domain in an index doesn't run the domain's checks.
insert into amounts values (0)

create table repeats (a int); insert into repeats values (1), (1)

create unique index concurrently repeats_a on repeats (a)

-- Differs: CREATE INDEX CONCURRENTLY is one transaction, so one that fails leaves no invalid index.
drop index repeats_a

-- Differs: beyond ASCII the order is CLDR's, which puts some signs elsewhere than the C library does.
select '™' < '2'

begin; create schema first_ops; create operator first_ops.+ (function = int4mi, leftarg = int, rightarg = int); set local search_path = first_ops, pg_catalog

-- Differs: a built-in operator hides a user's with the same operands, wherever search_path has pg_catalog.
select 3 + 1

rollback

create table freed (id int primary key); insert into freed values (1)

begin isolation level repeatable read; select 1

-- session other
delete from freed

-- session
-- Differs: the snapshot still shows the deleted row, and a transaction can't see two rows with one
-- unique key. So a key that was freed since the snapshot can't be taken (40001).
insert into freed values (1)

rollback

create table kept (id int references freed); insert into freed values (1), (2); insert into kept values (2)

begin isolation level repeatable read; select 1

-- session other
insert into kept values (1)

-- session
-- Differs: children are looked for in the snapshot. A later one ends the COMMIT with 40001, where
-- PostgreSQL refuses the statement.
delete from freed where id = 1

rollback; begin isolation level repeatable read; select 1

-- session other
delete from kept

-- session
-- Differs: for the same reason, a child that was deleted since the snapshot is 40001.
delete from freed where id = 2

rollback

create table grown (a int); create table split (k int) partition by list (k);
create table split1 partition of split for values in (1); create table split2 partition of split default

begin isolation level repeatable read; select 1

-- session other
alter table grown add b int

-- session
-- Differs: descriptors are rows of the log, and ALTER TABLE writes a new version of the table. A
-- snapshot shows the definition together with the rows of its time.
select * from grown

rollback; begin; lock table split1

-- session other
-- Differs: the rows of all partitions lie in their parent, and so does their lock.
set lock_timeout = 1; select count(*) from split2
