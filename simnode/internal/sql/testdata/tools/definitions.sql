-- Each query calls pg_get_* functions on all rows of a catalog, the built-in ones too. Its first
-- column names the object. A blank line ends a query.
select concat(conrelid::regclass, ' ', conname), pg_get_constraintdef(oid), pg_get_constraintdef(oid, true) from pg_constraint

select concat(conrelid::regclass, ' ', conname), pg_get_expr(conbin, conrelid), pg_get_expr(conbin, conrelid, true) from pg_constraint

select name, pg_get_indexdef(oid), array(select pg_get_indexdef(oid, n, pretty) from generate_series(-1, 6) n, unnest('{t,f}'::bool[]) pretty order by n, pretty)
from relations

select name, pg_get_expr(indexprs, indrelid), pg_get_expr(indexprs, indrelid, true), pg_get_expr(indpred, indrelid), pg_get_expr(indpred, indrelid, true)
from pg_index join relations on oid = indexrelid

select name, pg_get_partkeydef(oid), pg_get_partition_constraintdef(oid), pg_get_expr(relpartbound, oid) from relations

select partrelid::regclass, pg_get_expr(partexprs, partrelid) from pg_partitioned_table

select name, pg_get_replica_identity_index(oid), pg_get_userbyid(relowner) from relations where relkind not in ('i', 'I', 'c')

select name, pg_get_viewdef(oid), pg_get_viewdef(oid, true), pg_get_viewdef(oid, 0), pg_get_viewdef(oid::regclass::text), pg_get_viewdef(oid::regclass::text, true)
from relations where oid >= 16384

-- The text of the built-in views is the simulator's own.
select name, pg_get_viewdef(oid) ~ 'SELECT', pg_get_viewdef(oid, true) ~ 'SELECT' from relations where oid < 16384

select ev_class::regclass, pg_get_ruledef(oid), pg_get_ruledef(oid, true), pg_get_expr(ev_qual, ev_class) from pg_rewrite where ev_class >= 16384

select concat(name, ' ', attname), pg_get_serial_sequence(oid::regclass::text, attname)
from relations join pg_attribute on attrelid = oid where not attisdropped and (attnum > 0 or oid >= 16384)

select concat(adrelid::regclass, ' ', adnum), pg_get_expr(adbin, adrelid), pg_get_expr(adbin, adrelid, true) from pg_attrdef

select oid::regtype, pg_get_expr(typdefaultbin, 0) from pg_type where typtype = 'd'

select polname, pg_get_expr(polqual, polrelid), pg_get_expr(polwithcheck, polrelid, true) from pg_policy

-- The simulator checks foreign keys without triggers.
select concat(tgrelid::regclass, ' ', tgname), pg_get_triggerdef(oid), pg_get_triggerdef(oid, true) from pg_trigger where not tgisinternal

select stxname, pg_get_statisticsobjdef(oid), pg_get_statisticsobjdef_columns(oid) from pg_statistic_ext

select stxname, stxkeys, stxkind, pg_get_statisticsobjdef_expressions(oid), pg_get_expr(stxexprs, stxrelid) from pg_statistic_ext

select oid::regprocedure, pg_get_function_arguments(oid), pg_get_function_identity_arguments(oid), pg_get_function_result(oid),
  array(select pg_get_function_arg_default(oid, n) from generate_series(0, pronargs + 1) n)
from routines

select oid::regprocedure, pg_get_expr(proargdefaults, 0) from routines

select oid::regprocedure, pg_get_functiondef(oid), pg_get_function_sqlbody(oid) from routines where prokind <> 'a'

select rolname, pg_get_userbyid(oid) from pg_roles

select pubname, array(select relid::regclass::text from pg_get_publication_tables(pubname::text) order by 1) from pg_publication

select * from pg_get_keywords()
