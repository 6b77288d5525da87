-- pg_get_expr names objects for the search path at its call.
create table t (id serial); alter table t add n int default nextval('t_id_seq') + 1;
create type mood as enum ('fine'); create domain usual as mood default 'fine'

select set_config('search_path', 'pg_catalog', true), pg_get_expr(adbin, adrelid) from pg_attrdef where adnum = 1

select pg_get_expr(adbin, adrelid) from (select set_config('search_path', 'pg_catalog', true)) s, pg_attrdef order by adnum

select set_config('search_path', 'pg_catalog', true), pg_get_expr(typdefaultbin, 0) from pg_type where typname = 'usual'

select pg_get_expr(adbin, adrelid) from pg_attrdef order by adnum

-- A view reads the tableoid of whichever table has the name after a restore.
create table parted (k int) partition by list (k); create table rest partition of parted default;
create view origins as select t.tableoid::regclass as origin, parted.tableoid as part, rest.tableoid as own from t left join parted on k = id, rest

select pg_get_viewdef('origins')
