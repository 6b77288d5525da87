-- dump_tables gives a row for each column of each table, and one for a table without columns.
prepare dump_tables as
select c.oid, case when nspname = 'public' then '' else nspname || '.' end || relname, format('%I.%I', nspname, relname),
	c.oid in (
		select relation from pg_locks
		where mode = 'AccessExclusiveLock' and database = (select oid from pg_database where datname = current_database())
	),
	attname,
	exists (select from pg_constraint where conrelid = c.oid and contype = 'p' and attnum = any (conkey))
from pg_class c
join pg_namespace n on n.oid = relnamespace
left join pg_attribute on attrelid = c.oid and attnum > 0 and not attisdropped
where c.oid >= 16384 and relkind = 'r' and relpersistence <> 't'
	and not exists (select from pg_depend where classid = 'pg_class'::regclass and objid = c.oid and deptype = 'e')
order by c.oid, attnum;

-- dump_schema gives each line of the schema in two parts. The server locks a relation to write the
-- second part, so that is null for one that a session holds or wants exclusively.
prepare dump_schema as
with locked as materialized (
	select relation from pg_locks
	where locktype = 'relation' and mode = 'AccessExclusiveLock'
		and database = (select oid from pg_database where datname = current_database())
), members as materialized (
	select objid from pg_depend where deptype = 'e' and objid >= 16384
), spaces as (
	select oid, nspname, case when nspname = 'public' then '' else nspname || '.' end prefix from pg_namespace
	where (oid >= 16384 or nspname = 'public') and nspname !~ '^pg_'
), relations as materialized (
	select c.oid, relkind, prefix || relname as name, c.oid not in (table locked) free
	from pg_class c join spaces n on n.oid = relnamespace
	where c.oid >= 16384 and c.oid not in (table members)
), user_types as materialized (
	select t.oid, prefix || typname as name
	from pg_type t join spaces n on n.oid = typnamespace
	where t.oid >= 16384 and t.oid not in (table members) and typtype <> 'm'
		and (typrelid = 0 or typrelid in (select oid from relations where relkind = 'c'))
		and not exists (select from pg_type e where e.oid = t.typelem and e.typarray = t.oid)
)
select 'schema ' || nspname, '' from spaces where nspname <> 'public' and oid not in (table members)
union all
select 'table ' || name, '' from relations where relkind in ('r', 'p')
union all
select format('column %s.%s %s', name, attname, format_type(atttypid, atttypmod)) || case when attnotnull then ' not null' else '' end
		|| case when attidentity <> '' then ' identity' else '' end,
	case when adbin is null then '' when free then ' default ' || pg_get_expr(adbin, adrelid) end
from relations r
join pg_attribute on attrelid = r.oid and attnum > 0 and not attisdropped
left join pg_attrdef on adrelid = r.oid and adnum = attnum
where relkind in ('r', 'p')
union all
select 'index ' || i.name, case when i.free and t.free then ': ' || pg_get_indexdef(i.oid) end
from relations i join pg_index on indexrelid = i.oid join relations t on t.oid = indrelid
union all
select format('constraint %s.%s', name, conname), case when free then ' ' || pg_get_constraintdef(k.oid) end
from relations r join pg_constraint k on conrelid = r.oid and contype <> 't'
union all
select format('constraint %s.%s', name, conname), ' ' || pg_get_constraintdef(k.oid)
from user_types t join pg_constraint k on contypid = t.oid
union all
select format('trigger %s.%s', name, tgname), '' from relations r join pg_trigger on tgrelid = r.oid and not tgisinternal
union all
select 'view ' || name, case when free and not exists (
	select from pg_rewrite w join pg_depend on classid = 'pg_rewrite'::regclass and objid = w.oid
	where ev_class = r.oid and refobjid in (table locked)
) then ' ' || btrim(regexp_replace(pg_get_viewdef(r.oid), '\s+', ' ', 'g')) end
from relations r where relkind in ('v', 'm')
union all
select format('function %s%s(%s)', prefix, proname, oidvectortypes(proargtypes)), ' ' || left(md5(prosrc), 8)
from pg_proc p join spaces n on n.oid = pronamespace
where p.oid >= 16384 and p.oid not in (table members)
union all
select 'type ' || name,
	coalesce((select ' (' || string_agg(enumlabel, ', ' order by enumsortorder) || ')' from pg_enum where enumtypid = t.oid), '')
from user_types t;
