-- Schema changes under an open cursor of the same session.
create table t (id serial primary key, a int, b text); insert into t (a) values (1), (2); create table p (k int primary key) partition by list (k); create table p1 partition of p default; create materialized view m as select 1 n; create view v as table t; create index t_a on t (a); create table kid (t int references t); create table other (n int); create table par (n int); create table heir () inherits (par)

rollback; begin; declare c cursor for select from v, m, p, heir; alter table t alter a set default 1

rollback; begin; declare c cursor for select from v, m, p, heir; alter table t alter a set not null

rollback; begin; declare c cursor for select from v, m, p, heir; alter table t add check (a > 0)

rollback; begin; declare c cursor for select from v, m, p, heir; alter table t alter a set statistics 5

rollback; begin; declare c cursor for select from v, m, p, heir; alter table t owner to postgres

rollback; begin; declare c cursor for select from v, m, p, heir; alter table t enable row level security

rollback; begin; declare c cursor for select from v, m, p, heir; alter table t add if not exists a int

rollback; begin; declare c cursor for select from v, m, p, heir; alter table t drop nothing

rollback; begin; declare c cursor for select from v, m, p, heir; alter table t rename to u

rollback; begin; declare c cursor for select from v, m, p, heir; alter table t rename a to z

rollback; begin; declare c cursor for select from v, m, p, heir; create schema z; alter table t set schema z

rollback; begin; declare c cursor for select from v, m, p, heir; create index on t (b)

rollback; begin; declare c cursor for select from v, m, p, heir; drop index t_a

rollback; begin; declare c cursor for select from v, m, p, heir; reindex table t

rollback; begin; declare c cursor for select from v, m, p, heir; cluster t using t_a

rollback; begin; declare c cursor for select from v, m, p, heir; analyze t

rollback; begin; declare c cursor for select from v, m, p, heir; comment on table t is 'x'

rollback; begin; declare c cursor for select from v, m, p, heir; grant select on t to public

rollback; begin; declare c cursor for select from v, m, p, heir; create policy x on t using (true)

rollback; begin; declare c cursor for select from v, m, p, heir; alter table other add foreign key (n) references t

rollback; begin; declare c cursor for select from v, m, p, heir; alter table kid drop constraint kid_t_fkey

rollback; begin; declare c cursor for select from v, m, p, heir; drop table kid

rollback; begin; declare c cursor for select from v, m, p, heir; refresh materialized view m

rollback; begin; declare c cursor for select from v, m, p, heir; alter view v alter a set default 1

rollback; begin; declare c cursor for select from v, m, p, heir; drop view v

rollback; begin; declare c cursor for select from v, m, p, heir; create table p2 partition of p for values in (2)

rollback; begin; declare c cursor for select from v, m, p, heir; alter table p detach partition p1

rollback; begin; declare c cursor for select from v, m, p, heir; alter table par alter n set default 1

rollback; begin; declare c cursor for select from v, m, p, heir; alter table only par alter n set default 1

rollback; begin; declare c cursor for select from v, m, p, heir; truncate par

rollback; begin; declare c cursor for select from v, m, p, heir; alter index t_a set (fillfactor = 50)

rollback; begin; declare c cursor for select from v, m, p, heir; declare d cursor for table kid; close c; truncate t cascade

rollback; begin; declare c cursor for table t; fetch c; drop index t_a; fetch all c

rollback; begin; declare c cursor for table p1; truncate p1

rollback
