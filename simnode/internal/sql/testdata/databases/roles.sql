-- session postgres@postgres
create role maker login createdb; create role plain login; create role third

create database closed

create database owned owner plain connection limit 0

-- session plain@postgres
create database mine

drop database closed

alter database closed is_template true

alter database closed set work_mem = '1MB'

alter database owned set work_mem = '1MB'

alter database owned rename to other

-- session plain@owned
select 1

-- session postgres@owned
alter database owned connection limit 5

-- session plain@owned
create table t (n int); create schema s

select pg_has_role('pg_database_owner', 'usage')

-- session plain@closed
select pg_has_role('pg_database_owner', 'usage'), has_database_privilege('owned', 'create'), has_database_privilege('closed', 'create')

create table t (n int)

create schema s

-- session maker@postgres
create database mine template closed

create database mine owner plain

create database mine

alter database mine rename to ours

alter database ours owner to plain

revoke connect on database ours from public

-- session plain@ours
select 1

-- session postgres@postgres
grant connect, create on database ours, closed to plain

select datname, datdba::regrole, datacl from pg_database where datname in ('ours', 'closed', 'owned') order by 1

alter database owned owner to third

revoke all on database ours, closed from plain

drop role plain

drop role maker

alter role plain rename to simple

-- session postgres@owned
select tableowner from pg_tables where tablename = 't'

drop owned by simple

reassign owned by third to postgres

drop role simple, third

select datdba::regrole from pg_database where datname = 'owned'

-- session maker@postgres
drop database ours

-- session postgres@closed
drop role maker

-- session postgres@postgres
create role tester; alter role tester with login password 'secret' nosuperuser nocreatedb nocreaterole

create database tpl owner tester

grant all privileges on database tpl to tester

-- session tester@tpl
create table cats (id bigint primary key generated always as identity, name text); insert into cats (name) values ('daisy')

update pg_database set datistemplate = true

-- session postgres@postgres
-- arg tpl
update pg_database set datistemplate = true where datname = $1

update pg_catalog.pg_database d set datallowconn = 'false', datconnlimit = d.datconnlimit + 5 where d.datname like 'tp_'

update pg_database set datallowconn = null where datname = 'tpl'

update pg_database set datallowconn = true where false

begin read only; update pg_database set datallowconn = true

rollback

select datistemplate, datallowconn, datconnlimit from pg_database where datname = 'tpl'

create database instance with template tpl owner tester

drop database tpl

-- session tester@tpl
select 1

-- session tester@instance
insert into cats (name) values ('sunny') returning *
