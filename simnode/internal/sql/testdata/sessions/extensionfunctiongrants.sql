-- The functions of extensions have the privileges that their scripts grant.
create extension pg_stat_statements; create extension pg_buffercache; create extension pgstattuple; create extension amcheck; create extension citext;
create role stats_resetter; grant usage on schema public to stats_resetter

select proname, pronargs, proacl, initprivs, privtype, has_function_privilege('stats_resetter', oid, 'execute'), has_function_privilege('pg_monitor', oid, 'execute')
from pg_proc left join pg_init_privs on objoid = oid where pronamespace = 'public'::regnamespace and proname !~ 'citext|^regexp' order by 1, 2

set role stats_resetter

select pg_stat_statements_reset()

select * from pgstattuple('pg_class')

select pg_stat_statements_info()

reset role; grant execute on function pg_stat_statements_reset to stats_resetter; set role stats_resetter

-- Neither server has loaded the module.
select pg_stat_statements_reset()

reset role; select proacl, initprivs from pg_proc join pg_init_privs on objoid = oid where proname = 'pg_stat_statements_reset'

drop extension pg_stat_statements, pg_buffercache, pgstattuple, amcheck, citext; drop owned by stats_resetter; drop role stats_resetter
