-- A writer needs EXECUTE on the functions of a partition key.
create role keys_writer; grant usage on schema public to keys_writer; create function bucket(n int) returns int immutable language plpgsql as 'begin return n % 2; end'; revoke execute on function bucket from public

create table p (n int) partition by list (bucket(n)); create table p0 partition of p for values in (0); create table p1 partition of p for values in (1); insert into p values (1); grant all on p, p0, p1 to keys_writer

set role keys_writer

insert into p values (2)

insert into p0 values (2)

reset role; grant execute on function bucket to keys_writer; set role keys_writer; insert into p values (4); select n from p order by n

reset role; drop owned by keys_writer; drop role keys_writer

-- Such a role can't use pg_toast.
begin; create role keys_reader; select has_schema_privilege('keys_reader', 'pg_toast', 'usage'); rollback
