-- A session keeps its role when another session renames or drops it.
create role kim; grant all on schema public to public; create table secret (n int); create table granted (n int); grant select on granted to kim

create table secured as select 1 n; grant select on secured to public; alter table secured enable row level security

-- session user
set role kim; prepare q as table granted

-- session admin
alter role kim rename to kit; create role kim superuser

-- session user
select current_user

execute q

table secret

table secured

create table own (); select tableowner from pg_tables where tablename = 'own'

-- session admin
drop owned by kit; drop role kit, kim

-- session user
execute q

table secret

table secured

drop table secret

select current_user

create table own ()

set session_replication_role = replica

reset role; table secret; create role kim

set session authorization kim

-- session admin
drop role kim

-- session user
select session_user

set role postgres

reset role; table secret

reset session authorization; table secret
