-- n_live_tup counts the rows of each table and partition.
create table plain (n int); create table parted (k int) partition by range (k); create table low partition of parted for values from (0) to (3);
create table high partition of parted default; create table heir () inherits (plain); create materialized view kept as select generate_series(1, 2)

insert into plain select generate_series(1, 5); insert into parted select generate_series(1, 7); insert into heir values (1); delete from plain where n = 5

select pg_stat_force_next_flush()

select relname, n_live_tup from pg_stat_user_tables order by 1

select pg_stat_get_live_tuples('low'::regclass), pg_stat_get_live_tuples(0)
