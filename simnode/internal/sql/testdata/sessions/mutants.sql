-- Mistakes that TestVersion18RefusesMutants has found.
create table t (id int primary key, code text, note text); create unique index on t (code text_pattern_ops);
create function f() returns int language sql as 'select 1'

do $$ begin end $$ $$ begin end $$

do language plpgsql language plpgsql $$ begin end $$

alter function f stable volatile

alter function f set work_mem = '1MB' set lock_timeout = '1s'

create role mutant login nologin

alter role postgres inherit inherit

create extension citext schema public schema public

alter default privileges in schema public in schema public grant select on tables to public

create table p (k int) partition by range (k k)

create table p (k int) partition by range (k text_ops)

create table p (k int) partition by range (k int4_ops)

insert into t values (1) on conflict (id id) do nothing

insert into t values (1) on conflict (id text_pattern_ops) do nothing

insert into t values (1) on conflict (id int4_ops) do nothing; insert into t values (2) on conflict (code text_pattern_ops) do nothing

create index on t (id) include (code text_ops)

create index on t (id) include (code desc)

create index on t (id) include (code nulls first)

create index on t (id) include (code collate "C")

create index on t (id) include (lower(code))

-- arg 1
create materialized view m as select $1::int

-- arg 1
select $1 is distinct from null

-- arg english
-- arg dogs
select to_tsvector($1, $2), plainto_tsquery($1, 'cats')
