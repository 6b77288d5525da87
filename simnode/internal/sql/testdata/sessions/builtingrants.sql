-- GRANT and REVOKE apply to built-in functions.
create role sleeper; create view acls as select proname, proacl, has_function_privilege('sleeper', oid, 'execute') from pg_proc where proname in ('pg_sleep', 'pg_reload_conf', 'bool_or', 'pg_ls_waldir') order by 1; table acls

create view nap as select 1 as one from pg_sleep(0); grant usage on schema public to sleeper; grant select on nap to sleeper; set role sleeper; prepare nap as select pg_sleep(0); execute nap; reset role

revoke execute on function pg_sleep(double precision), bool_or(bool) from public; grant all on routine pg_catalog.pg_reload_conf to sleeper; table acls; select pg_sleep(0)

set role sleeper

execute nap

table nap

select bool_or(true)

grant execute on function pg_sleep to sleeper

comment on function pg_sleep is 'mine'

reset role; grant execute on function pg_sleep to sleeper; table acls; set role sleeper; execute nap; reset role

begin; revoke all on function pg_sleep from sleeper; rollback; table acls

drop view nap; revoke usage on schema public from sleeper

drop role sleeper

grant execute on function pg_sleep(text) to public

grant execute on function public.pg_sleep(float8) to public

grant execute on function lower to public

grant execute on procedure pg_sleep(float8) to public

drop function pg_sleep(float8)

begin; grant execute on all functions in schema pg_catalog to sleeper; table acls; rollback

drop owned by sleeper; grant execute on function pg_sleep, bool_or to public; table acls; drop role sleeper
