-- A statement that has written a table's rows anew still sees them.
set client_min_messages = warning

create table t (id int primary key, a int, b int, c int); insert into t values (1, 1, 1, 1), (2, 2, 2, 2)

create index ta on t (a); create index tb on t (b); create index tc on t (c)

drop index ta, tb

select * from t order by id

select id from t where c = 2

-- Indexes that go with a function, and columns that go with a type.
create function f(int) returns int language sql immutable return $1 + 1; create index on t (f(a)); create index on t (f(b))

drop function f cascade

select * from t order by id

create type mood as enum ('up'); alter table t add m mood default 'up', add n mood default 'up'

drop type mood cascade

select * from t order by id

-- A new foreign key checks the rows that the same statement has written.
create table parents (id int primary key); insert into parents values (1)

alter table t drop column c, add foreign key (a) references parents

alter table t add p int default 7 references parents

alter table t add unique (b), add foreign key (b) references parents

alter table t alter a type bigint, add foreign key (a) references parents

alter table t add unique (a), add foreign key (b) references t (a)

select * from t order by id

create table children (p int references parents); insert into children values (1)

alter table children alter p type bigint using p + 1

alter table parents alter id type bigint using id + 1

alter table parents alter id type bigint

-- Partitions and heirs.
create table split (k int, a int, b int) partition by list (k); create table split1 partition of split for values in (1); create table split2 partition of split default

insert into split values (1, 1, 1), (2, 2, 2); create index sa on split (a); create index sb on split (b); create index s1 on split1 (k); create index s2 on split2 (k)

drop index s1, s2

select * from split order by k

drop index sa, sb

select * from split order by k

alter table split drop b, add foreign key (a) references parents

create index on split1 (k); create index on split2 (k); create table split3 partition of split for values in (3); create index on split3 (a); insert into split (k, a) values (3, 3)

drop table split1, split3

select k, a from split

create table base (a int, b int); create table l () inherits (base); create table r () inherits (base); create table heir () inherits (l, r); insert into heir values (1, 2)

alter table base add c int default 3, drop b, alter a type bigint

select * from heir

create domain positive as int; create table pairs (x positive, y positive, z int); insert into pairs values (1, 2, 3)

drop domain positive cascade

select * from pairs
