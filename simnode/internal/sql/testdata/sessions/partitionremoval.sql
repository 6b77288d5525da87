-- Rows leave with a partition while foreign keys lead to it, or to a table above it.
create table p (k int, id int) partition by list (k); create table a partition of p (primary key (id)) for values in (1);
create table b partition of p for values in (2); insert into p values (1, 1), (2, 1); create table c (id int references a); insert into c values (1)

select relname, relhastriggers from pg_class where relname in ('p', 'a', 'b', 'c') order by 1

begin; truncate b; truncate a, c; table p; rollback

begin; truncate p cascade; table c; rollback

begin; truncate a, p, p, b, c; table p; rollback

alter table p add primary key (k, id)

begin; drop table a cascade; insert into c values (5); rollback

begin; alter table p detach partition a; insert into c values (1); delete from a

rollback; begin; alter table p disable trigger all; delete from a

rollback; drop table p, c

create table p (k int, j int, primary key (k, j)) partition by list (k); create table m partition of p for values in (1) partition by list (j);
create table m1 partition of m for values in (1); create table m2 partition of m default; create table n partition of p default;
insert into p values (1, 1), (1, 2), (2, 2); create table c (k int, j int, foreign key (k, j) references m); insert into c values (1, 1)

select relname, relhastriggers from pg_class where relname in ('p', 'm', 'm1', 'n') order by 1

truncate m1

truncate m2

begin; truncate n; truncate m1, c; table p; rollback

begin; truncate m2 cascade; table c; rollback

drop table m1

drop table m2

drop table m

drop table p

begin; drop table m1 cascade; insert into c values (7, 7); table p; rollback

begin; drop table m cascade; table p; rollback

do $$ begin alter table m detach partition m1; exception when foreign_key_violation then raise 'referenced'; end $$

alter table m detach partition m2; drop table c; create table c (k int, j int, foreign key (k, j) references p)

truncate n

drop table n

drop table p, c

create table tree (id int primary key, up int references tree) partition by range (id); create table twig partition of tree default

drop table twig

truncate twig

drop table tree

-- CONCURRENTLY needs a transaction of its own, and a table without a default partition.
create table alone (k int) partition by list (k); create table alone_1 partition of alone for values in (1);
create table alone_rest partition of alone default

alter table alone detach partition alone_1 concurrently

drop table alone_rest

select 1; alter table alone detach partition alone_1 concurrently

alter table alone detach partition alone_1 concurrently
