-- The database has an owner and a comment. Its owner can create in the schema public.
create role keeper; create role lodger; drop schema public; create schema public authorization pg_database_owner; grant usage on schema public to public

set role keeper

create table kept ()

comment on database postgres is 'mine'

alter database postgres owner to keeper

reset role; alter database postgres owner to keeper; create table foreign_ (); set role keeper

table foreign_

create table kept (); create schema annex; comment on database postgres is 'mine'; grant create on database postgres to lodger

select datdba::regrole, datacl, shobj_description(oid, 'pg_database'), pg_has_role('pg_database_owner', 'usage'), has_schema_privilege('lodger', 'public', 'create')
from pg_database where datname = current_database()

reset role; drop owned by keeper, lodger

drop role keeper

alter database nowhere owner to keeper

reassign owned by keeper to postgres; drop role keeper, lodger; select datdba::regrole from pg_database where datname = current_database()
