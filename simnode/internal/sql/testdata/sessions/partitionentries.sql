-- An index that only one partition has limits the rows of that partition.
create table p (k int, v text) partition by list (k); create table p1 partition of p for values in (1); create table p2 partition of p default; create index on p1 (v)

create view large as select string_agg(md5(n::text), '') v from generate_series(1, 150) n

insert into p select 1, v from large

insert into p select 2, v from large

insert into p values (1, repeat('x', 5000))

update p set k = 1 where k = 2
