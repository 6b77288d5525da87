-- From PostgreSQL 18 on, old and new in RETURNING name the changed row, and so clash with a trigger's variables.
create table t (id int); create table log (id int); create table seen (line text); insert into t values (1);
create function f() returns trigger language plpgsql as 'begin return new; end';
create trigger g before update on t for each row execute function f()

create or replace function f() returns trigger language plpgsql as $$ declare r record;
begin insert into log values (7) returning new.id into r; insert into seen values (r::text); return new; end $$; update t set id = 2; table seen

create or replace function f() returns trigger language plpgsql as $$ declare r record;
begin insert into log values (7) returning old into r; insert into seen values (r::text); return new; end $$; update t set id = 3; table seen

create or replace function f() returns trigger language plpgsql as $$ declare r record;
begin insert into log values (7) returning new.* into r; insert into seen values (r::text); return new; end $$; update t set id = 4; table seen

create or replace function f() returns trigger language plpgsql as $$ declare r record;
begin insert into log values (7) returning to_json(new.*), (select new.id) into r; insert into seen values (r::text); return new; end $$; update t set id = 5; table seen

create or replace function f() returns trigger language plpgsql as $$ declare r record;
begin insert into seen values ('x') returning new.id into r; insert into seen values (r::text); return new; end $$; update t set id = 6; table seen

create or replace function f() returns trigger language plpgsql as $$ #variable_conflict use_variable
declare r record; begin insert into log values (7) returning old.id a, new.id b, new.* into r; insert into seen values (r::text); return new; end $$; update t set id = 7; table seen

create or replace function f() returns trigger language plpgsql as $$ #variable_conflict use_column
declare r record; begin insert into log values (7) returning old.id a, new.id b, new.* into r; insert into seen values (r::text); return new; end $$; update t set id = 8; table seen

create function h(old int, new t) returns int language sql as 'insert into log values (7) returning new.id'; select h(1, row(2))

create function i(old int) returns text language sql as 'insert into log values (7) returning old::text'; select i(1)

-- A record that lacks the field is an error, even though a table of its name has the column.
create table notes (note text, n serial)

create or replace function f() returns trigger language plpgsql as $$ declare r int;
begin insert into notes values ('x') returning new.n into r; return new; end $$; update t set id = 9

do $$ declare r record; n int; begin select 1 a into r; select r.n into n from notes r; end $$

do $$ declare r record; n int; begin select r.n into n from notes r; end $$

do $$ #variable_conflict use_variable
declare r log; n int; begin select r.n into n from notes r; end $$

do $$ #variable_conflict use_column
declare r record; n int; begin select r.n into n from notes r; select 1 a into r; select r.n into n from notes r; end $$

do $$ declare r int; n int; begin select r.n into n from notes r; end $$
