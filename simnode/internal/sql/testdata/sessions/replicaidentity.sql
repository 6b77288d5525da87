-- A table whose updates or deletions are published needs a replica identity.
create table plain (id int unique, v int); create table keyed (id int primary key, v int not null); create unique index by_v on keyed (v);
create table late (id int primary key deferrable); insert into plain values (1, 1); insert into keyed values (1, 1);
create view shown as table plain; prepare early as update plain set v = 2; execute early

create publication sent for table plain, keyed, late

execute early

update plain set v = 3 where false

delete from plain

update shown set v = 3

with gone as (delete from plain returning 1) select 1

insert into plain values (2, 2) on conflict (id) do update set v = 4

insert into plain values (1, 2) on conflict do nothing; select v from plain for update

merge into plain using (select 1 id) s on s.id = plain.id when matched then delete

merge into plain using (select 5 id) s on s.id = plain.id when not matched then insert values (5)

update late set id = 1

prepare later as delete from plain where id = 9

execute later

alter publication sent set (publish = 'insert, update'); execute later

execute early

alter table plain replica identity full; execute early

update keyed set v = 2

alter table keyed replica identity nothing; update keyed set v = 3

alter table keyed replica identity using index by_v; update keyed set v = 3

drop index by_v; update keyed set v = 4

drop publication sent; create publication everything for all tables;
create table child (up int references keyed on delete cascade); create unlogged table unlogged (n int); create temporary table own (n int)

update unlogged set n = 1; delete from own

delete from keyed

-- Each partition has its own identity.
create table parted (k int, v int) partition by list (k); create table one partition of parted for values in (1);
create table two partition of parted for values in (2); create unique index on parted (k); alter table parted replica identity full

update parted set v = 1

insert into parted values (1), (2); alter table one replica identity full; update one set v = 1; update parted set v = 2 where k = 1

update parted set v = 3

delete from two where v = 9

insert into parted values (1) on conflict (k) do update set v = 4

insert into parted values (2) on conflict (k) do update set v = 4

drop publication everything; create publication above for table parted

delete from two

drop publication above; delete from two

-- A table brings its heirs into a publication, but they don't inherit its key.
create table elder (id int primary key); create table heir () inherits (elder); create publication family for table only elder; delete from elder

alter publication family set table elder

delete from elder

delete from only elder; drop publication family
