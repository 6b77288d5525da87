-- session postgres@postgres
create database migrated

-- session postgres@migrated
create extension citext; create extension pg_trgm; create schema app;
create type mood as enum ('sad', 'ok'); create domain positive as int check (value > 0);
create function twice(n int) returns int immutable language sql as 'select 2 * n';
create table app.users (id serial primary key, mail citext unique, mood mood default 'ok', n int, p positive default 1, of regclass default 'pg_class');
create unique index on app.users (twice(n)) where mail <> 'NOBODY';
create index on app.users using gin ((mail::text) gin_trgm_ops);
create table orders (id int generated always as identity primary key, who int references app.users on delete cascade);
create table log (what text);
create function note() returns trigger language plpgsql as $$ begin insert into log values (tg_op); return null; end $$;
create trigger noted after insert or delete on orders for each row execute function note();
create table parts (k int primary key) partition by range (k);
create table low partition of parts for values from (0) to (10); create table high partition of parts default;
create sequence unused start 5; create sequence placed; create sequence down increment -2;
create view happy as select id from app.users where mood = 'ok';
comment on table orders is 'copied';
insert into app.users (mail, n) select 'u' || i, i from generate_series(1, 1200) i;
insert into app.users (mail, n, of) values ('nobody', 1, 'orders');
insert into orders (who) values (1), (2); insert into parts values (1), (20);
create materialized view counted as select count(*) from orders;
select setval('placed', 40, false), nextval('down')

create function refuse() returns event_trigger language plpgsql as $$ begin raise 'no views'; end $$;
create event trigger strict on ddl_command_start when tag in ('CREATE VIEW') execute function refuse()

-- session postgres@postgres
create database a template migrated

create database b template migrated

select to_regclass('orders'), to_regtype('mood'), to_regtype('citext'), to_regproc('twice'), to_regnamespace('app'), (select count(*) from pg_event_trigger)

create view orders as select 1; create extension citext

-- session postgres@a
insert into app.users (mail, n) values ('new', 5000) returning id

insert into app.users (mail, n) values ('U7', 5001)

insert into app.users (mail, n) values ('other', 7)

select id from app.users where twice(n) = 2 and mail <> 'NOBODY'

select id, of from app.users where mail::text like '%obod%'

insert into orders (who) values (3) returning id

insert into orders (who) values (9999)

delete from app.users where id = 1; table log

select nextval('unused'), nextval('placed'), nextval('down'), (select count(*) from happy), (table counted) n, obj_description('orders'::regclass)

insert into parts values (2); table low

create view v as select 1

alter type mood add value 'glad'; alter table orders add note text; truncate log; drop table high; alter sequence placed restart;
create or replace function twice(n int) returns int immutable language sql as 'select n + n'; comment on table orders is 'changed'

drop extension pg_trgm cascade; drop event trigger strict

-- session postgres@postgres
create database c template a

drop database a

drop database migrated

-- session postgres@b
select last_value, is_called from orders_id_seq

select nextval('unused'), nextval('placed'), enum_range(null::mood), obj_description('orders'::regclass), similarity('a', 'a')

insert into app.users (mail, n) values ('new', 5000) returning id

table orders; table log; table parts; select prosrc from pg_proc where proname = 'twice'

-- session postgres@c
select nextval('unused'), nextval('placed'), nextval('down'), enum_range(null::mood), obj_description('orders'::regclass)

table orders; table log; table parts; create view v as select 1

-- session postgres@postgres
create database a

-- session postgres@a
table orders
