-- The statistics views have a row for each relation of their kind.
create table t (id serial primary key, a int, b text); insert into t (a) values (1), (2); create table p (k int primary key) partition by list (k); create table p1 partition of p default; create materialized view m as select 1 n; create view v as table t; create index t_a on t (a); create table kid (t int references t); create table other (n int); create table par (n int); create table heir () inherits (par)

select relname from pg_statio_user_tables where schemaname = 'public' order by 1

select relname from pg_stat_user_tables where schemaname = 'public' order by 1

select relname from pg_stat_xact_user_tables where schemaname = 'public' order by 1

select indexrelname from pg_statio_user_indexes where schemaname = 'public' order by 1

select relname from pg_statio_user_sequences where schemaname = 'public' order by 1

select relname from pg_statio_sys_sequences

select datname from pg_stat_database_conflicts where datname = 'postgres'

select count(*) from pg_stat_bgwriter

select count(*) from pg_statio_sys_tables where relname = 'pg_class'
