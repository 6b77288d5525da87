-- What tools that compare schemas read from the catalogs.
create type pair as (x int); create domain three as int default 3; create domain label as text

create table nulls (a pair default null, b int default null, c varchar(3) default null, d three default null, e text default null::text, f pair default null::pair, g bigint default null::int, h interval(2) default null)

alter table nulls add i pair default null, add j int default 1; alter table nulls alter j set default null

select attname, atthasdef, pg_get_expr(adbin, adrelid) from pg_attribute left join pg_attrdef on adrelid = attrelid and adnum = attnum where attrelid = 'nulls'::regclass and attnum > 0 order by attnum

insert into nulls default values returning d, j

create function split(a int, out b int, inout c text) language sql set timezone = 'utc' set datestyle = iso, mdy set "Work_Mem" = '1MB' set my.var = 1 as $$ select 1, 'a' $$

select pg_get_function_identity_arguments(oid), proconfig, pg_get_functiondef(oid) from pg_proc where proname = 'split'

alter function split set work_mem = '2MB' reset "DateStyle" set time zone 'Asia/Tokyo'; select proconfig from pg_proc where proname = 'split'

alter function split reset all; select proconfig from pg_proc where proname = 'split'

create table notes (id int, l label, v varchar(5), t text)

create view shown as with listed (id) as (select id from notes), partly (n) as (select id, l from notes) select l, id, substring(t from 'a.') as s, substring(t similar 'a' escape '#') as e from notes union select v, id::bigint, t, t from notes group by v, id, t

select pg_get_viewdef('shown')

create function allowed(int) returns bool return $1 > 0; create policy own on notes using (allowed(id) and t <> '') with check (t = (select e from nulls))

select refclassid::regclass::text, coalesce(relname, proname), refobjsubid, deptype from pg_depend left join pg_class c on c.oid = refobjid left join pg_proc p on p.oid = refobjid where classid = 'pg_policy'::regclass order by 1, 2, 3

-- A text made of a catalog's OID has the collation of the database, unlike a name.
create table o_z (); create table ob (); select array_agg(oid::regclass::text order by oid::regclass::text), array_agg(relname order by relname::text) from pg_class where relname in ('o_z', 'ob')

-- The views of roles show the settings of each.
create role tuned login; alter role tuned set timezone = 'Asia/Tokyo'; alter role tuned set work_mem = '5MB'; alter role tuned reset work_mem

select rolconfig, rolpassword, u.useconfig, u.passwd, s.useconfig, s.passwd from pg_roles join pg_user u on usesysid = oid join pg_shadow s using (usesysid) where rolname = 'tuned'

drop role tuned

select * from pg_tables where tablename in ('pg_class', 'pg_database', 'notes') order by 2

select * from pg_indexes where tablename in ('pg_am', 'pg_database') order by 3
