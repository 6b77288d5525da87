-- Unique indexes that only one partition has.
create table p (spare int, k int, id int not null, v text) partition by list (k); create table a partition of p for values in (1); create table rest partition of p default

insert into p values (0, 1, 1, 'x'), (0, 1, 2, 'x'), (0, 9, 1, 'x'), (0, 9, 1, 'y')

create unique index on a (v)

alter table a add primary key (id); create unique index lowered on rest (lower(v)) where id > 0

insert into p values (0, 1, 1, 'z')

insert into rest values (0, 8, 5, 'X')

insert into rest values (0, 8, 0, 'X')

update p set k = 1 where v = 'y'

insert into a values (0, 1, 1, 'new') on conflict (id) do update set v = excluded.v returning *

insert into p values (0, 1, 1, 'z') on conflict (id) do nothing

insert into p values (0, 1, 1, 'z') on conflict do nothing

create table b (v text unique, id int primary key, k int, spare int); insert into b values ('x', 1, 2); alter table p attach partition b for values in (2)

create table c partition of p for values in (3); insert into c values (0, 3, 1, 'x'), (0, 3, 1, 'x'); create table copied (like p including all)

alter table p drop spare, add extra int default 7; alter table p rename v to w; create index on p (extra); alter index lowered rename to folded; alter table p rename to q

alter table q alter id type bigint; comment on table q is 'all'; grant select on q to public

create trigger same before update on q for each row execute function suppress_redundant_updates_trigger(); drop trigger same on q

select tablename, indexdef from pg_indexes where schemaname = 'public' order by 1, 2; select conrelid::regclass, conname from pg_constraint where connamespace = 'public'::regnamespace order by 2

insert into q values (2, 2, 'x')

insert into q values (9, 2, 'Y')

select * from q order by 1, 2, 3; select w from a where id = 2; select k from q where id = 1 order by 1

alter table q detach partition b; drop index folded; insert into q values (2, 1, 'x'), (2, 1, 'x')

insert into b (id, k) values (1, 2)

truncate q; insert into q values (1, 1), (1, 1)

alter table a drop constraint a_pkey; insert into q values (1, 1); select * from q order by 1, 2, 3

create table d partition of q (unique (id)) for values in (4)

insert into q values (4, 1), (4, 1)

create unique index on a (w); drop table d; select count(*) from q

drop table q; select relname from pg_class where relnamespace = 'public'::regnamespace order by 1

-- A view keeps its columns when its table becomes a partition.
create table old (gone int, x int, y int, z int); alter table old drop gone; insert into old values (1, 2, 3); create view seen as select x, y from old

create table parent (like old) partition by list (x); alter table parent attach partition old default; table seen

alter table parent drop z; table seen
