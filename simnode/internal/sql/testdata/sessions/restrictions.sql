-- Each kind of command, given by a role that lacks a privilege for it.
create role amy; create role ben; create role crew; create role boss createrole; create role root superuser; grant all on schema public to public; create schema shut; create schema seen; grant usage on schema seen to public

create table t (id int primary key, a int, b int); insert into t values (1, 2, 3); create table open (id serial primary key, a int, b int); grant all on open to amy; create sequence s; create materialized view m as table t; create view v as table t; create index t_a on t (a); create type shut.e as enum ('x'); create table shut.t (n int primary key); grant all on shut.t to amy; create sequence shut.s; grant all on shut.s to amy

create function f() returns int language sql as 'select 1'; create function hid(int) returns int immutable language sql as 'select 1'; create function trg() returns trigger language plpgsql as 'begin return new; end'; create procedure p() language sql as 'select 1'; create function srf() returns setof int language sql as 'select 1'; create aggregate agg(int) (sfunc = int4pl, stype = int); revoke all on routine hid, trg, p, srf, agg from public

create table dflt (n int default hid(1)); create table chk (n int check (hid(n) = 1)); create view calls as select hid(1); create view nexts as select nextval('s'); grant all on dflt, chk, calls, nexts to amy; create table kid (o int references open on delete cascade); create table cols (id int primary key, a int, b int); insert into cols values (1,1,1); grant select (id, a), insert (id, a), update (a) on cols to amy; create policy pol on t using (true); create trigger tg before insert on t for each row execute function trg(); create statistics st on a, b from t; create extension citext; create domain d int; create table whole (k int) partition by list (k); create table wo (n int); grant insert, update, delete on wo to amy

set role amy; create table mine (id int primary key, a int, b int); create sequence myseq; create function myf() returns int return 1; create type mye as enum (); create view myv as select 1

create or replace function f() returns int language sql as 'select 2'

create or replace procedure p() language sql as 'select 2'

create or replace aggregate agg(int) (sfunc = int4mi, stype = int)

create or replace view v as table t

create function lk() returns int leakproof return 1

create trigger x before insert on mine for each row execute function trg()

call p()

select * from srf()

select agg(1)

select agg(1) over ()

select hid(1) where false

insert into dflt default values

table calls

table nexts

table m

refresh materialized view m

create table c1 as table t

create table c2 as table t with no data

create materialized view c3 as table t

select * into seen.x from mine

create view seen.x as select 1

create sequence seen.x

create type seen.x as enum ()

create domain seen.x int

create function seen.x() returns int return 1

create statistics seen.x on a, b from mine

create table pg_catalog.x ()

create view peek as table t

table peek

create table r1 (n int references shut.t)

begin; lock shut.t

rollback

copy shut.t to stdout

explain (costs off) table t

explain (analyze, costs off) delete from t

begin; declare c cursor for table t

rollback

with x as (delete from t returning 1) select 1

select 1 from mine where a in (select a from t)

select currval('s')

select pg_sequence_last_value('s')

select sequencename, last_value from pg_sequences order by 1

truncate open cascade

insert into open values (1); delete from open

alter table mine inherit t

alter table mine set schema seen

alter function myf set schema seen

alter function myf owner to ben

alter type mye owner to ben

alter view myv owner to ben

alter sequence myseq owner to ben

alter table mine owner to postgres

alter sequence myseq owned by t.a

create sequence s2 owned by t.a

alter table mine add foreign key (a) references t

alter table whole attach partition mine default

alter index t_a rename to x

drop index t_a

alter trigger tg on t rename to x

alter policy pol on t rename to x

drop policy pol on t

drop statistics st

drop extension citext

alter extension citext set schema seen

drop domain d

alter domain d set not null

alter schema seen rename to x

comment on schema seen is 'x'

comment on function f is 'x'

comment on constraint t_pkey on t is 'x'

comment on trigger tg on t is 'x'

comment on role ben is 'x'

alter database postgres set work_mem = '1MB'

alter role ben rename to x

alter role ben password 'x'

alter role amy set session_replication_role = replica

set session_replication_role = replica

select set_config('session_replication_role', 'origin', false)

set log_statement = 'all'

reindex table t

reindex index t_a

reindex table mine

cluster t using t_a

vacuum t

analyze t

checkpoint

alter default privileges for role ben grant select on tables to amy

alter default privileges in schema shut grant select on tables to ben

grant select on all tables in schema shut to ben

grant select on shut.t to ben

grant usage on schema shut to amy

grant create on schema seen to amy

grant create on database postgres to amy

create schema mys

grant execute on function hid to amy

grant select (b) on cols to amy

select * from cols

select a from cols order by b

select a from cols where b = 1

select count(*) from cols group by b

select to_json(cols) from cols

select (select c.b) from cols c

select a from (table cols) q

select 1 from cols natural join mine

select j.a from (cols cross join myv) j

select j from (cols cross join myv) j

select sum(a) over (order by b) from cols

copy cols (b) to stdout

insert into cols values (2, 2)

insert into cols values (3, 2, default)

insert into cols values (1, 2) on conflict (id) do update set a = excluded.a

insert into cols values (1, 2) on conflict (id) do update set a = excluded.b

insert into cols values (1, 2) on conflict (id) do update set b = 1

insert into cols values (1, 2) on conflict (id) do update set a = cols.b

insert into cols values (5, 2) returning *

update cols set (a, b) = (1, 2)

update mine set a = cols.b from cols

delete from mine using cols where cols.b = 1

insert into wo values (1); update wo set n = 2; delete from wo

delete from wo where n = 1

delete from wo returning 1

insert into wo values (1) on conflict do nothing

merge into wo using mine on true when not matched then insert values (1)

merge into t using mine on true when matched then do nothing

select from (table m) q for update

update pg_class set relname = 'x' where false

select count(*) >= 0 from pg_user

select count(*) from pg_stats where tablename = 't'

select pg_has_role('crew', 'member'), has_sequence_privilege('s', 'usage'), has_table_privilege('mine', 'select with grant option'), has_type_privilege('d', 'usage'), current_setting('is_superuser')

create table mykid (m int references mine)

alter table mykid disable trigger all

drop owned by ben

reassign owned by amy to ben

reset role; grant select on t to amy; grant crew to amy; grant select on v to amy; revoke temp on database postgres from public; set role amy

select from (table t) q for update

select from v for update

create temp table tt ()

reset role; grant temp on database postgres to public; revoke create on schema public from public; set role amy

alter table mine rename to mine2; alter table mine2 rename to mine

alter table mine add unique (a)

alter table mykid owner to crew

reset role; alter table t enable row level security; alter policy pol on t using (a > 5); set role amy

table t

table v

set row_security = off; table t

reset row_security; reset role; create table tr (n serial); grant truncate on tr to amy; set role amy

truncate tr restart identity

reset role; create function sd() returns text security definer language plpgsql as 'begin set role ben; return current_user; end'

select sd()

reset role; create materialized view who as select current_user::text u; alter materialized view who owner to amy; refresh materialized view who; table who

set role boss

create role x1 in role root

create role x2; grant crew to x2; alter role x2 login; drop role x2

alter role ben nosuperuser

alter role root nologin

drop role root

grant root to boss

grant postgres to boss

reset role; set session authorization amy

select session_user, current_user

set role ben

reset session authorization; reset role

set role pg_monitor; select pg_has_role('pg_read_all_stats', 'usage')

reset role

set session authorization ben

discard all

select session_user, current_user

drop schema public, shut, seen cascade; create schema public; drop owned by amy, ben, crew; drop role amy, ben, crew, boss, root

-- A sequence follows its table to a new owner, so it can still be linked to it.
create role heir; create table estate (a serial, b int); alter table estate owner to heir; alter table estate add c serial;
alter sequence estate_a_seq owned by estate.b; alter sequence estate_c_seq owned by estate.b; drop table estate; drop role heir
