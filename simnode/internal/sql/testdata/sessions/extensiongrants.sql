-- The views of extensions have the privileges that their scripts grant.
create extension pg_stat_statements; create extension pg_buffercache; create role stats_reader; grant usage on schema public to stats_reader

select r, v, has_table_privilege(r, v, 'select') from unnest(array['stats_reader', 'pg_monitor']) r,
  unnest(array['pg_stat_statements', 'pg_stat_statements_info', 'pg_buffercache']) v order by 1, 2

select relname, relacl = initprivs, privtype from pg_class join pg_init_privs on objoid = oid where relnamespace = 'public'::regnamespace order by 1

set role stats_reader

select query from pg_stat_statements limit 0

-- Neither server has loaded the module.
select query from pg_stat_statements

select * from pg_stat_statements_info

select * from pg_buffercache

reset role; drop extension pg_stat_statements, pg_buffercache; drop owned by stats_reader; drop role stats_reader
