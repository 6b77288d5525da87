-- The printed definition of a view gives the same rows as its query.
create table a (id int primary key, r int[]); insert into a values (1, '{1,2}'), (2, '{3,4}'); create type pair as (x int, y text)

create function second(variadic x int[]) returns int return x[2]; create function loose() returns setof record language sql as 'select 1, 2'

create function lowest(variadic x anycompatiblearray, out lo anycompatible, out n int8) language sql as 'select min(u), count(*) from unnest(x) u'

create function restored(query text) returns json language plpgsql as $$ declare j json; begin execute 'create view v as ' || query; execute 'select json_agg(q) from (' || rtrim(pg_get_viewdef('v'::text), ';') || ') q' into j; drop view v; return j; end $$

select restored($$ select (select max(a.id)) from a $$)

select restored($$ select (select count(*) filter (where b.id > min(a.id)) from a b) from a $$)

select restored($$ select id from a where (id, 1) < (select 2, 0) and (id, 2) > any (select 1, 1) $$)

select restored($$ select rank(2) within group (order by id) from a $$)

select restored($$ select * from rows from (unnest(array[1, 2]), loose() as (x int, y int)) with ordinality $$)

select restored($$ select * from loose() l(x int, y int), lowest(1, 2.5) $$)

select restored($$ select second(1, 2), concat_ws('-', variadic r), concat(r) from a $$)

select restored($$ select a, row(a, 1)::text, to_json(row(1, 'a')::pair) from a $$)

select restored($$ select x from (select 1) x $$)

select restored($$ select 1 as x from a group by () $$)

select restored($$ select 2 as x, -id as y, id, true as z from a order by 1, 4, 3 $$)
