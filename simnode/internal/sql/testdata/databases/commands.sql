-- session postgres@postgres
create database one

create database one

create database two with template = template0 encoding = 'UTF8' locale_provider = libc locale = 'en_US.UTF-8' strategy file_copy tablespace pg_default

create database three owner default template default is_template true allow_connections off connection limit 3

select datname, datdba, encoding, datistemplate, datallowconn, datconnlimit, datacl from pg_database order by 1

select oid, datname from pg_database where datname like 'template_' order by 1

create database bad template nowhere

create database bad owner nobody

create database bad connection limit -2

create database bad is_template 'perhaps'

create database bad is_template true is_template false

create database bad colour 'red'

create database bad strategy 'guess'

begin

create database bad

rollback

select 1; drop database one

do $$ begin create database bad; end $$

do $$ begin drop database one; end $$

drop database nowhere

drop database if exists nowhere

drop database if exists nowhere with (force)

drop database postgres

drop database three

alter database nowhere is_template false

alter database one owner 'postgres'

alter database postgres allow_connections false

alter database postgres rename to other

alter database nowhere rename to other

alter database one rename to two

alter database nowhere set work_mem = '1MB'

grant connect on database nowhere to public

select pg_database_size('nowhere')

select has_database_privilege('nowhere', 'connect')

select pg_database_size('one') > 0, has_database_privilege(77::oid, 'connect'), 1::regtype, 5::regclass

-- session postgres@three
select 1

-- session postgres@template0
select 1

-- session postgres@nowhere
select 1

-- session postgres@postgres
alter database three with is_template false allow_connections true connection limit -1

begin; alter database three rename to lost; rollback

alter database three rename to four

alter database one set work_mem = '7MB'; alter database one set app.name = 'one'; alter role postgres in database two set work_mem = '9MB'

comment on database one is 'the first'

select datname, setrole, setconfig, shobj_description(d.oid, 'pg_database') from pg_db_role_setting join pg_database d on d.oid = setdatabase order by 1

select count(*) from pg_description where description = 'the first'

create database five template one

-- session postgres@three
select 1

-- session postgres@four
select current_database(), current_catalog, current_setting('work_mem'), catalog_name from information_schema.information_schema_catalog_name

select a.datname, a.datid = d.oid from pg_stat_activity a, pg_database d where pid = pg_backend_pid() and d.datname = current_database()

-- session postgres@one
select current_setting('work_mem'), current_setting('app.name')

alter database one reset work_mem

-- session postgres@two
show work_mem

-- session postgres@one
show work_mem

-- session postgres@five
select current_setting('app.name', true), shobj_description(oid, 'pg_database') from pg_database where datname = 'five'

drop database one

drop database two with (force)

select count(*) from pg_db_role_setting

-- session postgres@one
select 1

-- session postgres@template1
create table inherited (n int); insert into inherited values (1)

create database six

create database seven template template0

-- session postgres@six
table inherited

select table_catalog, table_name from information_schema.tables where table_schema = 'public'

-- session postgres@seven
table inherited

drop database postgres

-- session postgres@postgres
select 1
