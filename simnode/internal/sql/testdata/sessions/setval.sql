-- setval belongs to no transaction.
create table t (id serial primary key); create sequence s

begin; insert into t default values; select setval('t_id_seq', 100), setval('t_id_seq', 200); insert into t default values returning id; commit

begin; select setval('s', 50); rollback

select nextval('s')

begin; savepoint p; select setval('s', 70, false); rollback to p; select last_value, is_called from s; commit

begin; select setval('s', 80); alter sequence s increment 2; select setval('s', 90); commit

begin; create table u (n int default nextval('s')); select setval('s', 300); insert into u default values returning n; commit

begin isolation level repeatable read; select setval('s', 400); alter sequence s increment 1; commit

do $$ begin perform setval('s', 500); alter sequence s increment 3; end $$

select nextval('s')

begin; lock table t; select setval('t_id_seq', 7); truncate t restart identity; commit

begin; select setval('t_id_seq', 600)

-- session other
select nextval('t_id_seq')
