-- An update checks an unchanged foreign key if the transaction has written the row before.
create table parent (id int primary key); create table child (id int primary key, up int references parent initially deferred, v int);
insert into parent values (1); insert into child values (1, 1), (2, null)

update child set v = 1; alter table child alter v set default 1

update child set v = 1; update child set v = 2; alter table child alter v set default 1

update child set v = 1 where id = 2; update child set v = 2 where id = 2; alter table child alter v set default 1

update child set v = 1; update child set v = 2; set constraints all immediate; alter table child alter v set default 1

begin; savepoint s; update child set v = 1; rollback to s; update child set v = 2; alter table child alter v set default 1; commit

-- A new column or index writes no row in PostgreSQL, but another type does.
alter table child add w int default 0; create index on child (w); update child set w = 1; alter table child alter w set not null

update child set v = 1; alter table child add x int; create index on child (x); update child set x = 1; alter table child alter x set default 1

alter table child alter v type int8; update child set v = 1; alter table child alter v set default 1

create table stray (up int, v int); insert into stray values (9); alter table stray add foreign key (up) references parent not valid

update stray set v = 1

update stray set v = 1; update stray set v = 2
