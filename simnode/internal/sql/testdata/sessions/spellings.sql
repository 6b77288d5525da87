-- Integers of settings and storage parameters are read as in C.
create table filled (a int, b int) with (fillfactor = '0x50', parallel_workers = '010', autovacuum_vacuum_scale_factor = '0x10'); select reloptions from pg_class where relname = 'filled'

alter table filled set (fillfactor = '011')

alter table filled set (fillfactor = '0x50z')

alter table filled set (fillfactor = 9.6)

select set_config('work_mem', '0x100', true), set_config('lock_timeout', '010s', true), set_config('lock_timeout', '010.5s', true)

select set_config('a.b c', 'x', true)

select set_config('a.1b', 'x', true)

select set_config('a..b', 'x', true)

select set_config('a.b-c', 'x', true)

select set_config('_a.B$1.é', 'x', true)

-- A system column of one side of a join needs the name of that side.
create table sides (a int, b int) partition by list (a); create table side1 partition of sides for values in (1); create table side2 partition of sides default

select ctid from side1 natural join side2

select xmin from filled join (select 1) s on true

select filled.ctid from filled join (select 1) s on ctid is not null

select ctid from filled, (select 1) s

-- A command names a missing schema, unlike a query.
create index on nowhere.t (a)

create table copied (like nowhere.t)

create policy own on nowhere.t using (true)

alter sequence nowhere.s restart

analyze nowhere.t

copy nowhere.t to stdout
