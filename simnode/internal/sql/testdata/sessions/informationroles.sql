-- Each view of information_schema shows a role only what it owns or may use.
create role info_reader; create role info_owner; grant all on schema public to info_reader, info_owner; set role info_owner;
create domain open_domain as int check (value > 0); create domain shut_domain as int[] check (value <> '{}'); revoke all on type shut_domain from public;
create table hidden (id serial primary key, tags text[] not null check (tags <> '{}'));
create table readable (id serial primary key, up int references hidden, tags text[] check (tags <> '{}'));
create table writable (id serial primary key, up int references hidden check (up > 0));
create table partly (id int primary key, up int references hidden, v int unique, tags text[]);
create view shut_view as select id from hidden; create view open_view as select id from readable;
create function open_function(a int[] default '{}') returns int language sql as 'select 1';
create function shut_function(a int[] default '{}') returns int language sql as 'select 2'; revoke all on function shut_function from public;
create function noop() returns trigger language plpgsql as 'begin return new; end';
create trigger on_readable before update of id on readable for each row when (new.id > 0) execute function noop();
create trigger on_writable before update of id on writable for each row when (new.id > 0) execute function noop();
create trigger on_partly before update of id, v on partly for each row execute function noop();
grant select on readable, open_view to info_reader; grant insert, references on writable to info_reader; grant update (v) on partly to info_reader;
grant usage on sequence writable_id_seq to info_reader; set role info_reader;
create table own (id int primary key, up int references writable check (up > 0)); create view own_view as select own.id from own, readable

create function seen(relation text, schema_column text, columns text) returns setof text language plpgsql as $$ begin return query execute format('select (%s)::text from information_schema.%I where %I = ''public'' order by 1', columns, relation, schema_column); end $$

select seen('table_constraints', 'table_schema', 'table_name, constraint_type')

select seen('key_column_usage', 'table_schema', 'constraint_name, column_name')

select seen('constraint_column_usage', 'table_schema', 'constraint_name, column_name')

select seen('constraint_table_usage', 'table_schema', 'constraint_name, table_name')

select seen('referential_constraints', 'constraint_schema', 'constraint_name, unique_constraint_name')

select seen('check_constraints', 'constraint_schema', 'check_clause')

select seen('views', 'table_schema', 'table_name, view_definition is null')

select seen('view_table_usage', 'view_schema', 'view_name, table_name')

select seen('view_column_usage', 'view_schema', 'view_name, table_name, column_name')

select seen('sequences', 'sequence_schema', 'sequence_name')

select seen('triggers', 'trigger_schema', 'trigger_name, action_condition')

select seen('triggered_update_columns', 'trigger_schema', 'trigger_name, event_object_column')

select seen('routines', 'routine_schema', 'routine_name, routine_definition is null')

select seen('parameters', 'specific_schema', 'rtrim(specific_name, $$0123456789$$), parameter_name, parameter_default')

select seen('domains', 'domain_schema', 'domain_name')

select seen('domain_constraints', 'domain_schema', 'constraint_name')

select seen('element_types', 'object_schema', 'rtrim(object_name, $$0123456789$$), object_type, collection_type_identifier')

select seen('data_type_privileges', 'object_schema', 'rtrim(object_name, $$0123456789$$), object_type, dtd_identifier')

select seen('tables', 'table_schema', 'table_name')

select seen('columns', 'table_schema', 'table_name, column_name')

reset role; drop owned by info_reader, info_owner cascade; drop role info_reader, info_owner
