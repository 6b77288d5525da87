-- Privileges and ownership, as roles that aren't superusers meet them.
create role ann; create role bob; create role team; grant usage on schema public to public; create schema vault; create table vault.gold (n int); grant all on vault.gold to ann

create table t (id serial primary key, a int, b int); insert into t (a, b) values (1, 2); create view v as select id, b from t; create view mine with (security_invoker) as select b from t

select table_name::text, column_name::text from information_schema.tables natural left join information_schema.columns where table_schema = 'public' order by 1, 2

create table ident (id int generated always as identity, t int references t); create type mood as enum ('x')

create table whole (k int, n int) partition by list (k); create table piece partition of whole for values in (1); create table parent (n int); create table child () inherits (parent)

create function one() returns int language sql as 'select 1'; revoke all on function one from public; create function vault.f() returns int return 1

create function peek() returns int language sql as 'select max(b) from t'; create function trusted() returns int language sql security definer as 'select max(b) from t'

set role ann

select count(*) from t

select 1 where exists (select from t)

insert into t default values

update t set a = 1

delete from t

truncate t

copy t to stdout

table v

table vault.gold

select vault.f()

set local search_path = vault; table gold

select one()

select peek()

select trusted()

select nextval('t_id_seq')

select setval('t_id_seq', 5)

select last_value from t_id_seq

select from pg_authid

select rolsuper from pg_roles where rolname = user

create table x ()

create schema x

create extension citext

create role x

alter role ann superuser

grant team to ann

grant select on t to ann

alter table t add c int

create index on t (a)

comment on column t.a is 'x'

alter type mood add value 'y'

drop view v

drop function peek

drop schema vault cascade

create temp table own (n serial); insert into own default values; table own; drop table own

reset role; grant select (a), update (b), insert (a) on t to ann; grant all on v, mine, ident, parent to ann; grant update on piece to ann; set role ann

select count(*), max(x) from t as q (i, x)

select b from t

select t from t

select 1 from t join t u using (b)

select b from t join ident on true

select a from t for update

update t set b = a where a = 1

update t set b = b + 1

update t set a = 1

update t set b = 3 returning id

insert into t (a) values (5)

insert into ident (t) values (1) returning *

update v set b = 7 returning *

table mine

update parent set n = n + 1; table parent

table child

update piece set n = 1

update whole set n = 1

merge into t using (select 1 x) s on a = x when matched then update set b = 0

merge into t using (select 1 x) s on a = x when matched then delete

select has_table_privilege('t', 'select'), has_any_column_privilege('t', 'select'), has_column_privilege('t', 'b', 'select, update'), has_schema_privilege('vault', 'usage'), has_function_privilege('one()', 'execute'), has_database_privilege('postgres', 'create'), has_table_privilege('postgres', 't', 'delete'), has_table_privilege('v', 'select with grant option')

reset role; grant usage on t_id_seq to ann; set role ann; insert into t (a) values (5)

insert into t (a, b) values (5, 6)

insert into t (a) values (5) on conflict (id) do nothing

reset role; revoke all on t from ann; grant select on t to team; set role ann; prepare q as select a from t

execute q

reset role; grant team to ann; set role ann; execute q

select from t for share

reset role; alter role ann noinherit; set role ann

execute q

reset role; grant pg_read_all_data to bob; grant create on database postgres to bob; set role bob; table vault.gold

create schema bobs; create table bobs.t (n int primary key); create sequence bobs.s; create view bobs.v as select * from t

create table bobs.u (n int references t)

delete from bobs.v

alter table bobs.t owner to ann

revoke insert on bobs.t from bob; insert into bobs.t values (1)

reset role; alter role bob rename to rob; alter sequence bobs.s owner to ann; select relname, relowner::regrole from pg_class where relnamespace = 'bobs'::regnamespace order by 1

drop role team

grant execute on t to ann

grant select on t to public with grant option

drop owned by ann, rob, team; drop role ann, rob, team; drop schema vault cascade

-- Sequences of columns and new names of functions need CREATE. System columns need SELECT on the table.
create role cy; grant usage on schema public to cy; create table cys (n int not null); alter table cys owner to cy; create function cyf() returns int return 1; alter function cyf owner to cy

create table partly (n int); grant select (n), delete on partly to cy; set role cy

alter table cys add s serial

alter table cys alter n add generated always as identity

alter function cyf rename to cyg

select tableoid from partly

delete from partly returning ctid

select n from partly; select tableoid from cys

reset role; drop owned by cy; drop role cy
