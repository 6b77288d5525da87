-- What partitions have from their parents.
create table kinds (k int primary key); create table p (a int primary key, gone int, b int check (b > 0), k int references kinds) partition by list (a)

create table p1 partition of p for values in (1, 2); create table p2 partition of p for values in (3) partition by list (a); create table p21 partition of p2 default

create index on p1 (b); create index by_b on p (b); create index on p (gone); create index on p ((b + 1)); alter table p add unique (a, k)

create table p3 (like p including constraints); alter table p attach partition p3 default; insert into p values (1, 1, 1), (3, 1, 1), (9, 1, 1)

select tablename, indexname from pg_indexes where schemaname = 'public' order by 1, 2

select pg_get_partition_constraintdef(c) from unnest('{p1,p2,p21,p3}'::regclass[]) c

drop index p1_b_idx

alter table p1 drop constraint p1_pkey

alter table p drop gone; drop index by_b; alter table p rename b to c; alter table p alter c type bigint

select indexdef from pg_indexes where schemaname = 'public' order by 1

create index alone on only p (k); create index own on p3 (k); alter index alone attach partition own; drop index alone

alter table p detach partition p1

insert into p1 values (1, 1)

insert into p1 values (5, 0)

insert into p1 values (5, 1, 1)

alter table p attach partition p1 for values in (1); alter table p drop constraint p_a_k_key

select tablename, indexname from pg_indexes where schemaname = 'public' order by 1, 2

select * from p order by a

select conrelid::regclass::text, conname from pg_constraint where connamespace = 'public'::regnamespace order by 1, 2

drop table p; select tablename, indexname from pg_indexes where schemaname = 'public' order by 1, 2

create table q (a int, b int) partition by list (a); create table r (like q) partition by list (b); create table r1 partition of r for values in (1); alter table r1 add check (a < 2); insert into r values (1, 1)

alter table q attach partition r for values in (1, 2); insert into r1 values (1, 1); select tableoid::regclass::text, * from q

insert into q values (1, 2)

insert into q values (2, 1)

alter table r attach partition q default
