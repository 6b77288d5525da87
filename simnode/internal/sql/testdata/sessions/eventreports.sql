-- What event triggers are told of commands and of dropped objects. The simulated catalogs have no
-- TOAST tables and no triggers of foreign keys, and only the first dropped object has a fixed place.
create table log (n serial, line text)

create function note() returns event_trigger language plpgsql security definer as $$ declare r record; begin insert into public.log (line) values (tg_event || ' ' || tg_tag); if tg_event = 'sql_drop' then insert into public.log (line) select format('%s %s o=%s n=%s t=%s %s|%s|%s|%s|%s|%s', classid::regclass, objsubid, original, normal, is_temporary, object_type, schema_name, object_name, object_identity, address_names, address_args) from pg_event_trigger_dropped_objects() with ordinality where schema_name is distinct from 'pg_toast' and object_identity not like '"RI\_%' order by ordinality > 1, object_identity collate "C", object_type; end if; for r in select * from pg_event_trigger_ddl_commands() loop insert into public.log (line) values (format('%s %s %s|%s|%s|%s|%s', r.classid::regclass, r.objsubid, r.command_tag, r.object_type, r.schema_name, r.object_identity, r.in_extension)); end loop; end $$

create function seen() returns setof text language sql as $$ with gone as (delete from public.log returning *) select line from gone order by n $$

create event trigger at_end on ddl_command_end execute function note(); create event trigger at_drop on sql_drop execute function note()

create schema s; select seen()

create schema if not exists s; select seen()

create table s.a (id serial primary key, v text unique default 'x', n int check (n > 0), w int generated always as identity, g int generated always as (n * 2) stored); select seen()

create table if not exists s.a (id int); select seen()

create table "B b" (id int references s.a, up int, u int unique, k int primary key, foreign key (up) references "B b"); select seen()

create index on "B b" (id); create index if not exists "B b_id_idx" on "B b" (id); create unique index low on s.a (lower(v)) where n > 1; select seen()

create table copy as select 1 as one; create materialized view m as table copy; refresh materialized view m; select seen()

create view v as select id, v from s.a; select seen()

create or replace view v as select id, v, n from s.a; select seen()

create or replace view v as select id, v, n from s.a; select seen()

create or replace view v2 as select * from v; select seen()

create sequence q; alter sequence q restart; alter sequence q owned by copy.one; alter sequence q rename to q2; create sequence q3 owned by copy.one; create sequence if not exists q3; select seen()

create type mood as enum ('a'); alter type mood add value 'b'; alter type mood rename value 'a' to 'c'; alter type mood rename to humour; alter type humour set schema s; select seen()

create type pair as (x int, y text, z int); alter type pair add attribute w int; alter type pair rename attribute x to xx; select seen()

alter type pair drop attribute y; select seen()

create domain d as int constraint pos check (value > 0); alter domain d add constraint small check (value < 9); alter domain d set default 1; alter domain d rename constraint small to little; alter domain d drop constraint little; alter domain d drop default; select seen()

create type span as range (subtype = int4); select seen()

create function f(a int, b text, c varchar, d timestamptz[], e s.humour, out o int) language sql as 'select 1'; create or replace function f(a int, b text, c varchar, d timestamptz[], e s.humour, out o int) language sql as 'select 2'; select seen()

alter function f stable; alter function f rename to g; alter function g set schema s; alter function s.g owner to current_user; comment on function s.g is 'x'; select seen()

create procedure p(x "char", y double precision, z char, j jsonb) language sql as ''; create aggregate total(int) (sfunc = int4pl, stype = int); select seen()

create function tf() returns trigger language plpgsql as 'begin return new; end'; create trigger t before insert on s.a for each row execute function tf(); create or replace trigger t before update of n on s.a for each row execute function tf(); alter trigger t on s.a rename to t2; create constraint trigger ct after insert on s.a for each row execute function tf(); select seen()

create policy pol on s.a using (n > 0); alter policy pol on s.a using (n > 1); alter policy pol on s.a rename to pol2; create policy everyone on s.a using (true); select seen()

comment on table s.a is 'x'; comment on column s.a.v is 'x'; comment on index s.low is 'x'; comment on constraint a_pkey on s.a is 'x'; comment on schema s is 'x'; comment on trigger t2 on s.a is 'x'; comment on view v is 'x'; comment on column v.id is 'x'; comment on type pair is 'x'; comment on constraint pos on domain d is 'x'; comment on policy pol2 on s.a is 'x'; comment on event trigger at_end is 'x'; select seen()

grant select on s.a to public; revoke all on schema s from public; grant usage on sequence q2 to public; grant execute on all functions in schema s to public; grant usage on type pair to public; grant usage on domain d to public; grant select on all tables in schema s to public; grant execute on procedure p to public; select seen()

alter default privileges in schema public grant select on tables to public; alter default privileges in schema public revoke select on tables from public; select seen()

alter table copy add column two int default 2, add column three int unique; alter table if exists nothing add column x int; select seen()

alter table copy add column four serial; select seen()

alter table copy add column five int generated by default as identity; select seen()

alter table copy add column five2 serial, add column six int, add column seven serial primary key; select seen()

alter table copy alter two set not null; alter table copy alter two drop default; select seen()

alter table copy alter two add generated always as identity; select seen()

alter table copy alter two set generated by default; select seen()

alter table copy alter two set increment by 2; select seen()

alter table copy alter two restart; select seen()

alter table copy alter two drop identity; select seen()

alter table copy alter three type bigint; alter table copy alter three set default 3;  alter table copy alter three set default 4; alter table copy alter three type int; select seen()

alter table copy add constraint c check (three > 0) not valid; alter table copy validate constraint c; alter table copy rename constraint c to c2; alter table copy drop constraint c2; select seen()

alter table copy add foreign key (three) references s.a; alter table copy drop constraint copy_three_fkey; select seen()

alter table copy drop constraint copy_three_key; select seen()

create unique index ux on copy (three); alter table copy add constraint uc unique using index ux; select seen()

alter table copy rename three to drei; alter table copy rename to kopie; alter table kopie set schema s; alter table s.kopie owner to current_user; alter table s.kopie enable row level security; select seen()

alter index s.low rename to lower; alter index s.lower set (fillfactor = 50); alter view v2 rename to v3; alter view v3 rename column id to i; alter table v3 rename to v2; alter view v2 owner to current_user; alter materialized view m rename to m2; alter schema s owner to current_user; select seen()

alter table s.kopie drop column four, drop column drei; select seen()

alter table s.a alter g drop expression; select seen()

alter table s.a drop column n cascade; select seen()

create statistics st on id, v from s.a; alter statistics st rename to st2; select seen()

create collation co (provider = icu, locale = 'und'); create text search configuration tc (copy = english); alter text search configuration tc drop mapping for url; create text search dictionary td (template = simple); create cast (pair as text) with inout; select seen()

drop collation co; drop text search configuration tc; drop text search dictionary td; drop cast (pair as text); select seen()

create publication pub; alter publication pub set (publish = 'insert'); select seen()

alter publication pub add table s.a; select seen()

create publication pub2 for table s.a, "B b"; select seen()

alter publication pub2 drop table s.a; select seen()

drop publication pub2; select seen()

drop index "B b_id_idx"; select seen()

drop trigger ct on s.a; drop policy everyone on s.a; drop table if exists nothing; select seen()

create trigger t before insert on s.a for each row execute function tf(); drop function tf cascade; select seen()

drop procedure p; drop aggregate total(int); drop type pair; drop domain d; select seen()

create temp table tmp (id serial primary key); create view tv as table tmp; drop table tmp cascade; select seen()

create table pt (k int primary key, v int check (v > 0), r int references s.a) partition by list (k); create table p1 partition of pt for values in (1); create index on pt (v); create table p2 (v int constraint pt_v_check check (v > 0), k int not null, r int); alter table pt attach partition p2 for values in (2); select seen()

alter table pt detach partition p2; select seen()

alter table pt drop constraint pt_v_check; select seen()

drop index pt_v_idx; select seen()

alter table pt drop column v; select seen()

drop table pt, p2; select seen()

create table base (x int default 1, y int check (y > 0)); create table heir (z int, primary key (x)) inherits (base); alter table base drop column y; select seen()

drop table base cascade; select seen()

create table l1 (like s.a); create table l2 (like s.a including defaults including indexes including identity); create table l3 (like s.a including indexes, x serial); create table l4 (like "B b" including all); select seen()

create schema e; create table e.t (id serial primary key); create view e.v as table e.t; alter default privileges in schema e grant usage on sequences to public; select seen()

create schema e2; drop schema e, e2 cascade; select seen()

alter table s.a drop constraint a_pkey cascade; select seen()

create table em (h s.humour, i int); drop type s.humour cascade; select seen()

alter table s.kopie drop column five; alter schema s rename to s2; select seen()

drop schema s2 cascade; select seen()

truncate "B b"; create role watcher; alter role watcher login; grant watcher to postgres; comment on role watcher is 'x'; do 'begin create table inner_one (); end'; select seen()

alter table inner_one owner to watcher; reassign owned by watcher to watcher; drop owned by watcher; drop role watcher; select seen()

select 1 as x into sel; select seen()

drop event trigger at_end, at_drop; drop publication pub
