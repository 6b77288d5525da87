-- The views of information_schema that code generators read for arrays, parameters and privileges.
create type mood as enum ('a'); create domain tags as text[]; create type pair as (a int[], b int); create role generator;
create table post (id int, words varchar(5)[] collate "C", moods mood[], t tags); grant select on post to generator; grant update (words), select (id) on post to generator;
create function find(ids int[], out total bigint, inout m mood default 'a', variadic rest text[] default '{}') language sql as 'select 1, m';
create function list(int) returns uuid[] language sql as 'select null::uuid[]'; revoke all on function list from public; grant execute on function list to generator

select c.column_name, e.data_type, e.udt_name, e.collation_name, e.dtd_identifier
from information_schema.columns c left join information_schema.element_types e
on (c.table_catalog, c.table_schema, c.table_name, 'TABLE', c.dtd_identifier) = (e.object_catalog, e.object_schema, e.object_name, e.object_type, e.collection_type_identifier)
where c.table_name = 'post' order by c.ordinal_position

select split_part(object_name, '_', 1), object_type, collection_type_identifier, data_type, udt_schema from information_schema.element_types
where object_schema = 'public' order by 1, 3

select routine_name, p.ordinal_position, p.parameter_mode, p.parameter_name, p.data_type, p.udt_name, p.parameter_default
from information_schema.routines join information_schema.parameters p using (specific_schema, specific_name) where specific_schema = 'public' order by 1, 2

select * from information_schema.column_privileges where table_name = 'post' order by grantee, column_name, privilege_type

select grantee, routine_name, privilege_type, is_grantable from information_schema.routine_privileges where routine_schema = 'public' order by 1, 2
