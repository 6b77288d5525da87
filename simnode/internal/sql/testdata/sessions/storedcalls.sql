-- A writer needs EXECUTE on the functions that a table's expressions call for its row.
create role calls_writer; grant usage on schema public to calls_writer;
create function shy(n int) returns int language plpgsql immutable as 'begin return n; end'; revoke all on function shy from public;
create domain guarded as int check (shy(value) > 0);
create table checked (n int check (shy(n) > 0), v int); create table generated (n int, g int generated always as (shy(n)) stored, v int);
create table indexed (n int, v int); create index on indexed (shy(n)); create table partial (n int, v int); create index on partial (v) where shy(n) > 0;
create table sparse (n int); create index on sparse (shy(n)) where n > 5; create table typed (n guarded); create table builtin (s text check (md5(s) <> ''));
insert into checked values (1); insert into generated values (1); insert into indexed values (1); insert into partial values (1);
grant all on all tables in schema public to calls_writer; revoke execute on function md5(text) from public; set role calls_writer

insert into checked values (1)

insert into checked select 1 where false

update checked set v = 1

insert into generated values (1)

update generated set v = 1

update generated set n = 2

insert into indexed values (1)

update indexed set v = 1

update indexed set n = 2

insert into partial values (1)

update partial set v = 1

insert into sparse values (1)

insert into sparse values (6)

insert into typed values (1)

insert into builtin values ('a')

delete from checked; delete from generated; delete from indexed; delete from partial

reset role; grant execute on function shy to calls_writer; grant execute on function md5(text) to public; set role calls_writer

insert into checked values (1); insert into generated values (1); insert into indexed values (1); insert into typed values (1); insert into builtin values ('a')

reset role; drop owned by calls_writer; drop role calls_writer
