-- A variable named old or new keeps the meaning that it has before PostgreSQL 18.
create table t (id int); create table log (id int); create table seen (line text); insert into t values (1)

create function f() returns trigger language plpgsql as $$ declare r record; begin insert into log values (7) returning old.id a, new.id b, old c, to_json(new.*) d, (select new.id) e, new.* into r; insert into seen values (r::text); return new; end $$

create trigger g before update on t for each row execute function f(); update t set id = 2; table seen

create function h(old int, new t) returns int language sql as 'insert into log values (7) returning old + new.id'; select h(1, row(2))
