-- A table whose deferred constraints and triggers are still to run can't be redefined.
create table parent (id int primary key, v int); create table child (id int unique initially deferred, up int references parent initially deferred);
create index spare on child (up); create table noted (n int); create function note() returns trigger language plpgsql as 'begin return null; end';
create constraint trigger late after insert on noted initially deferred for each row when (new.n > 0) execute function note();
insert into parent values (1), (2); insert into child values (1, 1)

begin; insert into child values (2, 1); alter table child add v int

rollback

begin; insert into child values (2, 1); create index on child (id)

rollback

begin; insert into child values (2, 1); drop index spare

rollback

begin; insert into child values (2, 1); truncate parent cascade

rollback

begin; insert into child values (2, 1); drop table child

rollback

begin; insert into child values (2, 1); drop schema public cascade

rollback

begin; insert into child values (2, 1); alter table parent add w int; alter table child rename id to n

rollback

begin; insert into child values (2, 1); set constraints all immediate; alter table child add v int

rollback

begin; insert into child values (2, null); alter table child alter up set default 1

rollback

begin; update child set up = 2; alter table child alter up set not null

rollback

begin; update child set id = 5; alter table child alter up set not null

rollback

begin; savepoint s; update child set up = 2; rollback to s; truncate child

rollback

begin; delete from parent where id = 2; alter table child add v int; alter table parent drop v

rollback

begin; update parent set v = 1; alter table parent drop v

rollback

begin; insert into noted values (0); truncate noted; insert into noted values (1); truncate noted

rollback
