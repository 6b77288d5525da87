-- No part of an aggregate can hold another aggregate of the same query.
create table t (g int); insert into t values (1), (2), (3)

select (select max(g) filter (where sum(g) > 0)) from t

select (select max(g order by sum(g))) from t

select (select max(sum(g))) from t

select (select max(g + sum(g))) from t

select max((select sum(g))) from t

select max(g) filter (where (select sum(g) > 0)) from t

select max(g order by (select sum(g))) from t

select max(g) filter (where sum(g) > 0) from t

select (select percentile_disc(0.5) within group (order by sum(g))) from t

select percentile_disc(sum(g) / 10.0) within group (order by g) from t

select (select percentile_disc(sum(g) / 10.0) within group (order by g)) from t

select (select max(x + sum(g)) from generate_series(1, 2) x) from t

select (select max(x) filter (where x < sum(g)) from generate_series(1, 9) x) from t

select (select max(1) filter (where g > 1)) from t

select (select array_agg(1 order by g)) from t

select (select max((select g))) from t

select (select max(g + (select 1))) from t

select (select count(*) filter (where exists (select where g > 1))) from t

select (select percentile_disc(x) within group (order by g) from (values (0.5)) v(x)) from t

select (select percentile_disc(g / 3.0) within group (order by x) from generate_series(1, 3) x) from t

select sum(g) filter (where sum(g) > 0) over () from t group by g order by 1

select sum(sum(g)) over () from t

select g from t where (select max(g)) > 0

select g from t, lateral (select max(g)) s

select g from t limit (select max(g))

update t set g = (select max(t.g))

select g from t limit (select g)

select max(grouping(g)) from t group by g

with w as (select 10 x) select (select max((select g + x from w))) from t

select (select sum((select count(*) from t u where u.g <= t.g))) from t
