-- ANALYZE and VACUUM count rows.
create table t as select generate_series(1, 3) n; create table p (n int) partition by list (n); create table p1 partition of p for values in (1); create table p2 partition of p default; insert into p table t

analyze p; select relname, reltuples from pg_class where relnamespace = 'public'::regnamespace order by 1

vacuum t

insert into t values (4); select relname, reltuples from pg_class where relnamespace = 'public'::regnamespace order by 1

begin; analyze; rollback; select relname, reltuples from pg_class where relnamespace = 'public'::regnamespace order by 1

begin isolation level repeatable read; delete from t; analyze t; commit; select relname, reltuples from pg_class where relnamespace = 'public'::regnamespace order by 1

begin; create table u as select 1 n; analyze u; select relname, reltuples from pg_class where relnamespace = 'public'::regnamespace order by 1; drop table u, p; commit

-- So does the build of an index, unless the table is empty and has never been counted.
create view counts as select relname, reltuples from pg_class where relname like 'b%' and relnamespace = 'public'::regnamespace order by 1

create table b (n int); create index bi on b (n); table counts; reindex table b; select * from counts where relname = 'b'

drop index bi; insert into b values (1), (2); create index bi on b (n); table counts

insert into b values (3); reindex index bi; table counts

drop index bi; insert into b values (4); alter table b add primary key (n); table counts

insert into b values (5); alter table b add c int; table counts

alter table b alter n type bigint; table counts

insert into b values (6); cluster b using b_pkey; table counts

begin; create index bj on b (c); insert into b values (7); analyze b; table counts; commit

delete from b where n < 7

reindex table b; table counts

create table bare as select 1 n; reindex table bare; insert into b values (1); table counts

reindex schema public

table counts

create table bp (n int) partition by list (n); create table bp1 partition of bp for values in (1); create table bp2 partition of bp default; insert into bp values (1), (2), (3); create index on bp (n); table counts

create materialized view bm as table bp; create index on bm (n); table counts

create table blike (like b including all); table counts
