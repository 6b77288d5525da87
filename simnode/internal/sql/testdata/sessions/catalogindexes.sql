-- The indexes and TOAST tables of the system catalogs have names as regclass.
select 'pg_class_oid_index'::regclass::oid, 'pg_catalog.pg_proc_oid_index'::regclass, 2662::regclass

select to_regclass('pg_toast.pg_toast_1255'), to_regclass('pg_toast_1255'), to_regclass('public.pg_class_oid_index'), to_regclass('pg_none')

select pg_get_indexdef('pg_type_oid_index'::regclass)

select indexrelid::regclass from pg_index where indrelid = 'pg_namespace'::regclass order by indexrelid

select count(*) from pg_class
where oid::regclass::text::regclass <> oid or pg_relation_size(oid) is null or has_table_privilege(oid, 'select') is null
