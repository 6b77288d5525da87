select quote_ident(w), format('%I', w) from unnest('{json,json_array,json_arrayagg,json_object,json_objectagg,json_table,system_user}'::text[]) w
create function "json_array"("json_object" int) returns int language sql immutable as 'select 7'
create domain "json_object" int
create table "system_user" ("system_user" int primary key check ("json_array"("system_user") > 0), a "json_object" default "json_array"(1))
create index "json_arrayagg" on "system_user" ("system_user", "json_array"(a))
create view v as select "json_array"(1), 1::"json_object", "system_user" from "system_user"
insert into "system_user" values (1) returning a::int
select pg_get_viewdef('v'), pg_get_indexdef('"json_arrayagg"'::regclass), pg_get_functiondef('"json_array"'::regproc)
select format_type('"json_object"'::regtype, null), '"json_array"'::regproc, '"system_user"'::regclass
select pg_get_constraintdef(oid) from pg_constraint where conrelid = '"system_user"'::regclass order by 1
select pg_get_expr(adbin, adrelid) from pg_attrdef
create table p ("system_user" int) partition by list ("system_user")
select pg_get_partkeydef('p'::regclass)
