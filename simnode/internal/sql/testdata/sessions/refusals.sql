-- Definitions at the edge of what PostgreSQL accepts.
create aggregate a1(int) (sfunc = int8pl, stype = bigint, initcond = '0')

create aggregate a2(int) (sfunc = int4pl, stype = int, finalfunc = int4abs, finalfunc_extra = false)

create function same(anyelement) returns anyelement language sql as 'select $1'; create aggregate a4(int) (sfunc = int4pl, stype = int, finalfunc = same); select a4(1)

create aggregate a5(int) (sfunc = array_append, stype = int)

create aggregate a6(int) (sfunc = generate_series, stype = int)

create extension pgcrypto; alter extension pgcrypto set schema public; select digest('a', 'sha-256')

create type span as range (subtype = int); drop function span(int, int)

create table t (a int, b int); create view v as select 1 a, 2 b

create statistics s on a, a from t

create statistics s on a, b from v

create publication p for table t with (publish = 'nonsense')

create publication p for table t, t; drop publication p

create function f() returns bigint begin atomic select count(*) from t; end; drop table t

create schema s; alter type t set schema s

create role r; grant select on t to r; alter table t owner to r; select relacl from pg_class where relname = 't'

grant delete (a) on t to r

alter role r valid until 'nonsense'

alter default privileges for role r grant select on tables to public; drop owned by r; select count(*) from pg_default_acl; drop role r

-- A variadic function takes named arguments only together with VARIADIC.
create function spread(a int, variadic b int[] default '{}') returns int return a

select spread(1, b => array[2])

select spread(a => 1)

select spread(a => 1, variadic b => array[2])

-- Nothing moves into or out of a temporary schema.
create temporary table fleeting (n int); create table held (n int); create table holder (h held)

alter table fleeting set schema public

alter table held set schema pg_temp

-- Values of a table's row type in other tables get no defaults.
alter table held add a int default 1

alter table held add b serial

alter table held add c int generated always as (n) stored

alter table held add d int, add e int default null
