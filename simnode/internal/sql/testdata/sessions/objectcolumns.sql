-- Columns of regclass and its kin store OIDs, and show the names that objects have now.
create table one (); create table two (); create schema aside; create table aside.three (); create sequence counter; create table reg (rel regclass primary key, typ regtype, fn regprocedure, ns regnamespace, also regclass default 'two', many regclass[])

insert into reg values ('one', 'int', 'lower(text)', 'aside', default, '{one,aside.three}'), ('aside.three', 'one', 'now()', 'public', null, null), ('counter', null, null, null, 'pg_class', '{}') returning *

select * from reg order by rel::text

insert into reg values ('nothing')

insert into reg values ('one')

begin; insert into reg values ('two'); alter table two rename to deux; select rel, also from reg order by rel::text; rollback

alter table one rename to uno; set search_path = aside, public; select *, to_jsonb(r) - 'x', r::text, format('%s', rel) from reg r order by rel::text; reset search_path

select rel from reg where rel = 'uno'::regclass

select relname from reg join pg_class c on c.oid = rel order by 1

select nextval(rel) from reg where rel::text = 'counter'

select count(*), also::text from reg group by also order by 2

update reg set typ = 'text' where rel = 'uno'::regclass returning *

insert into reg values ('uno') on conflict (rel) do update set ns = 'public' where reg.also::text = 'two' returning *

create table child (rel regclass references reg on update restrict on delete cascade); insert into child values ('uno'); update reg set fn = null; table child

create function show() returns trigger language plpgsql as $$ begin insert into said values (old.rel::text); return old; end $$; create table said (line text); create trigger t after delete on child for each row execute function show(); delete from reg where rel = 'uno'::regclass returning rel; table said

-- arg uno
-- arg {two,uno}
insert into reg (rel, many) values ($1, $2)

select many from reg where 'two'::regclass = any (many)

copy (select rel, many from reg order by rel::text) to stdout

alter table reg add column label text; alter table reg add check (rel::text <> ''); alter table reg alter label type text using rel::text; select label from reg order by 1

create domain relation as regclass; create type tagged as (rel regclass, n int); create table nested (d relation, c tagged, cs tagged[]); insert into nested values ('uno', ('uno', 1), array[('two', 2)::tagged]); alter domain relation add check (value::text <> ''); alter table uno rename to eins; table nested

create materialized view kept as select rel from reg; create index on reg (also); select * from kept order by rel::text

select also from reg where also = 'two'::regclass limit 1

create table dropped (); insert into reg values ('dropped'); drop table dropped; select count(*) from reg where rel::text = rel::oid::text

drop table two

drop table two cascade; drop schema aside cascade; select column_default from information_schema.columns where table_name = 'reg' and column_name = 'also'

create text search configuration mine (copy = simple); create table searched as select 'mine'::regconfig c; table searched
