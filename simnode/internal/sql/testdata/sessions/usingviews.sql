-- The definition of a view keeps USING, and has it for NATURAL.
create table a (id int, k text, x int); create table b (id int, k text, y int); create table c (id int, z int); create table d (w int)

create view v1 as select * from a natural join b; create view v2 as select x, y, z from a join b using (id) left join c using (id)

create view v3 as select * from a natural join d; create view v4 as select x, z from a full join c using (id)

create view v5 as select * from a right join (b join c using (id)) using (k, id); create view v6 as select * from (select 1 as id) s join c using (id)

select viewname, definition, pg_get_viewdef(viewname, true) from pg_views where schemaname = 'public' order by 1

-- It gives the same rows after a column has been renamed or added.
insert into a values (1, 'k', 2); insert into b values (1, 'k', 3); insert into c values (1, 4); insert into d values (5)

create view v7 as select x, w, z from a cross join d join c using (id)

create function restored(name text) returns json language plpgsql as $$ declare j json; begin execute 'select json_agg(q) from (' || rtrim(pg_get_viewdef(name), ';') || ') q' into j; return j; end $$

alter table d add id int; alter table b rename id to other; alter table b add id int

select restored('v' || n) from generate_series(1, 7) n
