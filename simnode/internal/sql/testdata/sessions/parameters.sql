-- The parameters of tables, views and indexes are checked, and check_option is obeyed however it is set.
create table t (a int, b int[]) with (fillfactor = 70, autovacuum_enabled = off, toast.autovacuum_enabled = off, vacuum_index_cleanup = auto)

alter table t set (fillfactor = 5)

alter table t set (fillfactor = 'x')

alter table t set (fillfactor)

alter table t set (autovacuum_enabled = 2)

alter table t set (nonsense = 1)

alter table t set (security_barrier)

alter table t set (autovacuum_vacuum_scale_factor = 0.01, parallel_workers = 4)

alter table t reset (nonsense)

create table u () with (fillfactor = 50, fillfactor = 60)

create table u with (nonsense) as select 1

create materialized view u with (fillfactor = 101) as select 1

create table u (a int) partition by list (a) with (fillfactor = 50)

create index i on t (a) with (fillfactor = 50, deduplicate_items = off); create index on t using gin (b) with (fastupdate = off)

create index on t using gin (b) with (fillfactor = 50)

create index on t using brin (a) with (pages_per_range = 0)

alter index i set (fastupdate = on)

alter table t add unique (a) with (fillfactor = 1)

create view v with (security_invoke = true) as table t

create view v with (check_option = sometimes) as table t

create view v with (check_option = local) as table t with check option

create view v with (check_option = local) as select distinct a from t

create view v with (check_option = local, security_barrier) as select a from t where a > 0; create view w as select a from t where a > 0

insert into v values (0)

alter view w set (check_option = cascaded)

insert into w values (0)

select table_name, check_option from information_schema.views where table_schema = 'public' order by 1

alter view v reset (check_option); create or replace view w as select a from t where a > 0; insert into v values (0); insert into w values (0)

create view fixed as select count(*) from t; alter view fixed set (check_option = local)

select relname, reloptions from pg_class where relnamespace = 'public'::regnamespace order by 1
