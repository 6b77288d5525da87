-- The primary key of a catalog stands for its other columns in GROUP BY.
create table t (a int, b int, primary key (a, b))

select i.indisunique, count(*) from pg_index i join pg_attribute a on attrelid = indrelid and attnum = any (indkey) where indrelid = 't'::regclass group by i.indexrelid

select c.relname, count(*) from pg_class c join pg_attribute on attrelid = c.oid where c.oid = 't'::regclass and attnum > 0 group by c.oid

select attname from pg_attribute where attrelid = 't'::regclass and attnum > 0 group by attrelid, attnum order by 1

select attname from pg_attribute group by attrelid

select rolname from pg_roles group by oid

select refobjid from pg_depend group by objid

create view names as select relname from pg_class c where relname = 't' group by c.oid; table names
