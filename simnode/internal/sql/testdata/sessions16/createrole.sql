-- CREATEROLE needs the admin option of a role, which its creator gets.
create role maker createrole; create role stranger; create role rich createrole createdb replication bypassrls

create view grants as select roleid::regrole::text r, member::regrole::text m, grantor::regrole::text g, admin_option, inherit_option, set_option from pg_auth_members where member >= 16384 order by 1, 2, 3; grant select on grants to public; grant usage on schema public to public

set session authorization maker; create role made; create role second in role made; create role third role made; table grants

alter role stranger login

alter role stranger password 'x'

alter role stranger set work_mem = '8MB'

alter role stranger rename to other

comment on role stranger is 'x'

drop role stranger

grant stranger to made

grant pg_read_all_data to made

create role joined in role stranger

alter role maker nologin

alter role maker password 'x'

alter role made login createrole; alter role made set work_mem = '8MB'; comment on role made is 'x'

-- It passes on only the attributes that it has.
create role more createdb

create role more bypassrls

create role more replication

alter role made nocreatedb

reset session authorization; set session authorization rich; create role more createdb replication bypassrls; alter role more nobypassrls; drop role more

create role more superuser

-- The creator can't become the role before it grants that to itself.
reset session authorization; set session authorization maker

set role made

create table owned (); alter table owned owner to made

grant made to maker; table grants

set role made; reset role

revoke made from maker; table grants

grant made to maker with admin option

grant made to stranger with admin option; grant made to rich granted by postgres

grant made to stranger with admin option

reset session authorization; set session authorization stranger; grant made to rich; table grants

grant made to maker with admin option

-- A grant lasts as long as the grantor's admin option.
reset session authorization; revoke made from rich; table grants

revoke made from maker

revoke admin option for made from maker

drop role stranger

grant third to rich granted by stranger

grant third to rich granted by maker; table grants

revoke third from rich granted by maker; table grants

revoke admin option for made from maker cascade; table grants

drop role maker

drop owned by maker; table grants

drop role maker, made, second, third, stranger, rich; table grants
