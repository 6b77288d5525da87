-- After SET ROLE, SESSION_USER and CURRENT_USER are different roles.
create role su_login; create role su_owner createrole; grant su_owner to su_login; grant all on schema public to su_owner, su_login;
grant create on database postgres to su_owner; set session authorization su_login; set role su_owner; create table t (id int); create sequence s

revoke all on t from session_user

insert into t values (1)

grant select on t to session_user, current_role; select relacl from pg_class where relname = 't'

create policy p on t to session_user using (true); select roles from pg_policies where tablename = 't'

alter table t owner to session_user

alter sequence s owner to session_user

create schema authorization session_user

alter default privileges for role session_user grant select on tables to public

reassign owned by current_user to session_user

drop owned by session_user

alter role session_user set lock_timeout = '1s'; alter role session_user connection limit 7;
select rolname, rolconfig, rolconnlimit from pg_roles where rolname like 'su\_%' order by 1

grant select on t to public granted by session_user

grant select on t to public granted by current_user

drop role session_user

drop role current_user

drop role public

reset session authorization; set role su_owner; set role none; alter table t owner to session_user; alter table s owner to session_user;
select relname, relowner::regrole from pg_class where relname in ('s', 't') order by 1

alter table t owner to public

drop owned by su_login, su_owner; drop role su_login, su_owner
