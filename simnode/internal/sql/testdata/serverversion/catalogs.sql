select current_setting('server_version_num')::int / 10000, left(current_setting('server_version'), 3), left(version(), 14)
select relname, relnatts, attnum, attname, format_type(atttypid, atttypmod) from pg_class c join pg_attribute on attrelid = c.oid where relnamespace = 11 and relkind in ('r', 'v') and attnum > 0 order by 1, 3
select rolname from pg_roles order by 1
select name, vartype, setting from pg_settings where name in ('lc_collate', 'force_parallel_mode', 'debug_parallel_query', 'vacuum_buffer_usage_limit', 'transaction_timeout') order by 1
create table t (id int primary key check (id > 0), a varchar(5)); create table heir (b int[]) inherits (t); alter table heir alter id set statistics 7
select to_jsonb(a) - 'attrelid' from pg_attribute a where attrelid in ('heir'::regclass, 'pg_am'::regclass) and attnum > 0 order by attrelid, attnum
select attname, attndims + attinhcount + attstattarget from pg_attribute where attrelid = 'heir'::regclass order by attnum
select coninhcount + 1 from pg_constraint where conrelid = 'heir'::regclass
select information_schema._pg_truetypmod(a.*, y.*) from pg_attribute a join pg_type y on y.oid = atttypid where attrelid = 't'::regclass order by attnum
select column_name, data_type from information_schema.columns where table_name = 't' order by 1
select relname, last_idx_scan, n_tup_newpage_upd from pg_stat_user_tables order by 1
select proname, prokind from pg_proc where proname in ('any_value', 'date_add') order by 1
prepare q (int) as select $1, 'a'; prepare w as delete from t; select name, parameter_types, result_types from pg_prepared_statements order by 1
create role a; create role b noinherit; create role c; grant a to b; grant a to c with set false, admin true; alter role b inherit; alter role c noinherit
select roleid::regrole::text, member::regrole::text, grantor, admin_option, inherit_option, set_option, pg_has_role(member, roleid, 'usage') from pg_auth_members order by 1, 2
drop role a, b, c
update pg_database set datconnlimit = 50 where datname = 'postgres'; select datconnlimit, daticurules from pg_database where datname = 'postgres'
vacuum (skip_database_stats, analyze) t
vacuum (only_database_stats)
vacuum (only_database_stats) t
