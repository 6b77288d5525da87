-- The functions and domains of information_schema, which drivers use to describe tables.
create domain code as varchar(8);
create table parcels (depot int, number int, label code, note varchar(20), primary key (number, depot))

select * from information_schema._pg_expandarray(array['a', null, 'c'])

select information_schema._pg_expandarray('[5:6]={7,8}'::int[]), information_schema._pg_expandarray('{{1},{2}}'::int[])

select count(*) from information_schema._pg_expandarray('{}'::int[]), information_schema._pg_expandarray(null::int[]) e

select a.attname, (i.place).n
from (select indrelid, information_schema._pg_expandarray(indkey) as place from pg_index where indisprimary) i
join pg_attribute a on a.attrelid = i.indrelid and a.attnum = (i.place).x
where i.indrelid = 'parcels'::regclass order by 2

select (information_schema._pg_expandarray(indkey)).n, (information_schema._pg_expandarray(indkey)).x
from pg_index where indexrelid = 'parcels_pkey'::regclass

select attname, information_schema._pg_index_position('parcels_pkey'::regclass, attnum),
  information_schema._pg_char_max_length(information_schema._pg_truetypid(a.*, t.*), information_schema._pg_truetypmod(a, t))
from pg_attribute a join pg_type t on t.oid = atttypid where attrelid = 'parcels'::regclass and attnum > 0 order by attnum

select pg_catalog._pg_char_max_length(1043, 14)

select information_schema.lower('A')

create view widths as select information_schema._pg_numeric_scale(23, -1) as scale

select pg_get_viewdef('widths')

select 'a'::information_schema.sql_identifier, 'b'::information_schema.character_data, 1::information_schema.cardinal_number,
  'YES'::information_schema.yes_or_no, '2020-01-01 00:00:00.126+00'::information_schema.time_stamp

select array_agg(column_name order by ordinal_position)::information_schema.sql_identifier[]::text
from information_schema.columns where table_name = 'parcels'::information_schema.sql_identifier

-- A function of your own can take a row of a catalog too.
create function shouted(pg_class) returns text language sql as 'select upper($1.relname)'

select shouted(c) from pg_class c where oid = 'parcels'::regclass

create function kind_of(c pg_class) returns text language plpgsql as $$ begin return c.relkind; end $$

select kind_of(c) from pg_class c where oid = 'parcels'::regclass

select (null::pg_class).relname

create function toast() returns setof pg_namespace language sql as 'select * from pg_namespace where oid = 99'

select nspname, (toast()).oid, to_jsonb(n) ->> 'nspname' from toast() n

create function renamed() returns setof pg_namespace language plpgsql as $$
declare n pg_namespace;
begin
  return query select * from toast();
  for n in select * from pg_namespace where oid = 99 loop n.nspname := 'crumbs'; return next n; end loop;
end $$

select nspname, r::text from renamed() r

select 'information_schema._pg_expandarray'::regproc, 'information_schema._pg_char_max_length(oid, int)'::regprocedure

select '_pg_expandarray'::regproc

set search_path = information_schema; select '_pg_expandarray'::regproc::text
