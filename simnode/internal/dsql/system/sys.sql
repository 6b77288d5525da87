create role admin login createrole;
grant create on database postgres to admin;
alter schema public owner to admin;

create schema sys;
grant usage on schema sys to public;

create function sys.dsql_major_version() returns integer language sql immutable as 'select 1';

-- Process IDs are unique in the cluster. The result has the length and the alphabet of a job's ID.
create function sys.current_session_id() returns text language sql stable
as $$ select translate(left(md5(pg_backend_pid()::text), 26), '0189', 'wxyz') $$;

-- System.call has the code of the functions whose names begin with native_.
create function sys.native_jobs() returns text language sql stable as 'select null::text';
create function sys.native_mappings() returns text language sql stable as 'select null::text';
create function sys.native_wait(text) returns boolean language sql strict as 'select false';
revoke execute on function sys.native_mappings() from public;
grant execute on function sys.native_mappings() to admin;

create view sys.jobs as
select * from json_to_recordset(sys.native_jobs()::json) as job (
    job_id text, status text, details text, job_type text, class_id oid, object_id oid, object_name text,
    start_time timestamptz, update_time timestamptz);
grant select on sys.jobs to public;

create procedure sys.wait_for_job(job_id text, inout succeeded boolean default null)
language sql as 'select sys.native_wait(job_id)';

create view sys.iam_pg_role_mappings as
select m.id as iam_oid, m.arn, m.role as pg_role_oid, pg_get_userbyid(m.role)::text as pg_role_name,
    m.grantor as grantor_pg_role_oid, pg_get_userbyid(m.grantor)::text as grantor_pg_role_name
from json_to_recordset(sys.native_mappings()::json) as m (id oid, arn text, role oid, grantor oid);
grant select on sys.iam_pg_role_mappings to admin;
