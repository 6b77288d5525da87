-- A new partition or heir must have the checks of its parent.
create table parent (k int, v int constraint positive check (v > 0)) partition by list (k); create table middle partition of parent for values in (8, 9) partition by list (k);
create table bare (k int, v int); create table other (k int, v int constraint positive check (v > 1));
create table own (k int, v int constraint positive check (v > 0) no inherit); create table unchecked (k int, v int);
alter table unchecked add constraint positive check (v > 0) not valid; create table alike (k int, v int constraint positive check (((alike.v) > 0::int)))

alter table parent attach partition bare for values in (1)

alter table middle attach partition bare for values in (8)

alter table parent attach partition other for values in (1)

alter table parent attach partition own for values in (1)

alter table parent attach partition unchecked for values in (1)

alter table parent attach partition alike for values in (1)

create table elder (k int, v int constraint positive check (v > 0))

alter table other inherit elder

alter table own inherit elder

alter table unchecked inherit elder

-- A row that is routed to a partition has no xmin or xmax to return.
create table routed (k int primary key, v int) partition by list (k); create table rest partition of routed default

insert into routed values (1) returning xmax = 0

insert into routed values (1) on conflict (k) do update set v = 1 returning xmin is null

insert into routed select 1 where false returning xmax

insert into rest values (1) returning xmax = 0

insert into routed values (1) on conflict (k) do update set v = 1 returning xmax = 0

insert into routed values (2) returning tableoid::regclass

update routed set v = 2 returning xmin is null
