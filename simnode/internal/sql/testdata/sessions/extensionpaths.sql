-- The operators and operator classes of an extension are found along the search path.
create schema ext; create extension citext schema ext; create extension hstore schema ext; create extension pg_trgm schema ext;
create extension unaccent schema ext; create extension btree_gist schema ext;
create table users (id int primary key, email ext.citext unique, tags ext.hstore, name text);
insert into users values (1, 'Ann@x', 'a=>1', 'ann'), (2, 'bob@x', 'b=>2', 'bob')

select id from users where email = 'ann@x'

select email in ('ann@x', 'BOB@x'), email like 'ann%', email is distinct from 'ann@x', nullif(email, 'ann@x') is null from users order by id

select email = any('{ann@x}'), case email when 'ann@x' then 1 end, email between 'ann@x' and 'ann@x' from users order by id

select count(*) from users join (select 'ANN@x'::ext.citext email) other using (email)

select name % 'an' from users

select tags -> 'a' from users

-- A schema in the operator's name takes the place of the path.
select id from users where email operator(ext.=) 'ann@x'

select email operator(ext.=) any('{ann@x}'), email operator(ext.=) any(select 'ann@x'::ext.citext), email operator(pg_catalog.=) 'ann@x' from users order by id

select 1 operator(ext.+) 1

select 1 operator(nowhere.+) 1

-- Sorts, groups, keys and subscripts go by the type.
select count(distinct e) from unnest('{a,A}'::ext.citext[]) e

insert into users values (3, 'ANN@X')

insert into users values (3, 'ANN@X') on conflict (email) do update set tags['c'] = '3' returning id, tags['c']

create index on users using gin (name gin_trgm_ops)

create index on users using gin (name public.gin_trgm_ops)

create index on users using gin (name ext.jsonb_ops)

create index by_name on users using gin (name ext.gin_trgm_ops); create index on users using gin (tags); create index on users using gist (id)

select 'unaccent'::regdictionary

-- A definition that is made without the schema compares texts, under any later path.
create view as_text as select id, email in ('ann@x', 'BOB@x') listed, email is distinct from 'ann@x' differs from users where email <> 'BOB@x';
create view joined_as_text as select id from users join (select 'ANN@x'::ext.citext email) other using (email);
create materialized view kept_as_text as select id from users where email = 'ann@x';
create function is_ann(e ext.citext) returns bool return e = 'ann@x';
create domain not_root as ext.citext check (value <> 'root');
create table texts (e ext.citext check (e not in ('admin', 'root')), is_ann bool generated always as (e = 'ann') stored, d bool default 'a'::ext.citext = 'A');
create unique index on texts ((1)) where e = 'one';
create function skip() returns trigger language plpgsql as 'begin return null; end';
create trigger skip before insert on texts for each row when (new.e = 'skip') execute function skip()

create view missing as select tags -> 'a' from users

alter table users add check (name % 'a')

create index on users ((tags -> 'a'))

create policy missing on users using (tags ? 'a')

set search_path = public, ext

select id from users where email = 'ann@x'

select * from as_text order by id

table joined_as_text

refresh materialized view kept_as_text; table kept_as_text

select is_ann('ANN@x'), is_ann('ann@x'), 'ROOT'::not_root

insert into texts (e) values ('ADMIN'), ('ANN'), ('ONE'), ('One'), ('SKIP'), ('skip') returning *

select pg_get_expr(indpred, indrelid) from pg_index where indrelid = 'texts'::regclass

-- A definition that is made with the schema keeps its operators.
create view as_citext as select id, tags -> 'a' a, email is distinct from 'ann@x' differs from users where email in ('ann@x', 'BOB@x');
create table posts (author citext references users (email) on update cascade on delete cascade check (author <> 'root'), tags hstore);
create index on posts ((tags -> 'a')) where author <> 'nobody'; create index on posts using gin ((author::text) gin_trgm_ops);
alter table posts add exclude (author with =); insert into posts values ('ANN@X'), ('BOB@X');
create function folded(e citext) returns bool language plpgsql immutable as $$ begin return e = 'ann@x'; end $$;
create table marks (e citext); create unique index on marks ((1)) where folded(e);
create function pinned(e citext) returns bool language sql set search_path = '' as $$ select e = 'ann@x' $$;
create function unpinned(e citext) returns bool language sql as $$ select e = 'ann@x' $$

select pinned('ANN@x'), unpinned('ANN@x')

insert into marks values ('ANN@x'), ('Ann@x')

set search_path = ''

select public.unpinned('ANN@x')

select * from public.as_citext order by id

insert into public.posts values ('ann@x')

update public.users set email = 'cy@x' where id = 1; delete from public.users where id = 2; select author from public.posts

create table public.copied (like public.posts including all); alter table public.posts rename tags to labels; alter table public.posts add n int

insert into public.copied values ('ROOT')

insert into public.copied values ('a'), ('A')

select indexdef from pg_indexes where tablename = 'copied' order by 1

reset search_path; drop schema ext cascade
