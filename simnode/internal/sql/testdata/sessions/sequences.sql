-- CACHE, setval, ALTER SEQUENCE and RESTART IDENTITY, with rollbacks.
create table t (id serial primary key); create sequence s; create sequence c cache 5 maxvalue 30 cycle

begin isolation level repeatable read; select setval('t_id_seq', 100); rollback

insert into t default values returning id

begin; truncate t restart identity; insert into t default values returning id; rollback

insert into t default values returning id

begin; truncate t restart identity; select setval('t_id_seq', 40); savepoint p; truncate t restart identity; select nextval('t_id_seq'); rollback to p; commit

insert into t default values returning id

select nextval('s')

begin; alter sequence s increment 10; select nextval('s'), nextval('s'); rollback

select currval('s'), nextval('s')

begin; alter sequence s increment 10; select nextval('s'); savepoint p; alter sequence s increment 100; select nextval('s'); rollback to p; select nextval('s'); commit

begin; savepoint p; alter sequence s increment 1; select setval('s', 900); rollback to p; commit

begin; alter sequence s rename to r; select setval('r', nextval('r') + 1); rollback

begin; alter sequence s owned by t.id; select nextval('s'); rollback

do $$ begin alter sequence s increment 7; perform nextval('s'); raise exception 'no'; exception when others then null; end $$

select last_value, is_called from s

alter sequence s maxvalue 10

alter sequence s restart 0

alter sequence s increment -1

select nextval('s'), nextval('c')

-- session other
select nextval('c'), nextval('c'), (select last_value from c)

select setval('c', 27), nextval('c'), nextval('c'), nextval('c'), nextval('c')

-- session main
select nextval('c')

-- session other
alter sequence c cache 2

-- session main
select nextval('c'), (select last_value from pg_sequences where sequencename = 'c')

discard sequences

select nextval('c')

select setval('c', 20, false), currval('c'), lastval(), nextval('c')

drop sequence c

select lastval()

create sequence late start 3 restart 7; create table u (id int generated always as identity (start 3 restart 9))

insert into u default values returning id, nextval('late')

create sequence early minvalue 5 restart 2

create sequence edge minvalue -9223372036854775808 start 9223372036854775806 cycle cache 10;
create sequence wide minvalue -9223372036854775808 increment 9223372036854775807;
create sequence down increment -9223372036854775808 maxvalue 9223372036854775807 cycle

select nextval('edge'), nextval('wide'), nextval('down') from generate_series(1, 3)

select nextval('wide')
