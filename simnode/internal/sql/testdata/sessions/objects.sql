-- Objects that belong to others follow them.
create type span as range (subtype = int); select typname, typtype from pg_type where typname like '%span%' order by 1

drop type span_multirange

drop type span; select count(*) from pg_proc where proname like 'span%'

create schema a; create extension citext schema a; alter schema a rename to b; select extnamespace::regnamespace from pg_extension where extname = 'citext'

set search_path = public, b; create table t (c citext check (c in ('x', 'y')) check (c <> all ('{z}'))); reset search_path

select pg_get_constraintdef(oid) from pg_constraint where conrelid = 't'::regclass order by conname

drop schema b cascade
