-- Each extension has a description. Its words aren't PostgreSQL's.
create extension citext; create extension "uuid-ossp"

select extname, obj_description(oid, 'pg_extension') <> '', obj_description(oid) <> '' from pg_extension order by 1

select extname, description = comment from pg_extension x join pg_available_extensions on name = extname
left join pg_description on objoid = x.oid and classoid = 'pg_extension'::regclass order by 1

select count(*) from pg_available_extension_versions where comment is null

select obj_description(oid, 'pg_extension') from pg_extension where extname = 'plpgsql'

comment on extension citext is 'for logins'; comment on extension "uuid-ossp" is null;
select extname, obj_description(oid, 'pg_extension') from pg_extension order by 1
