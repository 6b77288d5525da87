-- GROUPING in a subquery belongs to the query whose columns it names.
create table t (a int, b int); insert into t values (1, 1), (1, 2), (2, 1), (null, 3); create table u (x int primary key); insert into u values (0), (1), (2), (3)

select a, (select grouping(a)) from t group by rollup (a) order by 1, 2

select a, (select count(*) from u having grouping(a) = 1) from t group by rollup (a) order by 1, 2

select a, b, (select x from u where x = grouping(a, b)) from t group by cube (a, b) order by 1, 2, 3

select a from t group by rollup (a) having exists (select from u group by x having grouping(a) = x and grouping(x) = 0 and x > 0)

select a from t group by rollup (a) having 1 in (select x from u where x = grouping(a))

select (select (select grouping(a + 1)) from u limit 1) from t group by rollup (a + 1) order by 1

select (select (select grouping(a)) from u limit 1) from t group by rollup (a) order by 1

select (select g from (select grouping(a) as g) s), (select 5 union select grouping(a) order by 1 limit 1) from t group by rollup (a) order by 1

select (with w as (select grouping(a) as g) select max(x) from w join u on x = g) from t group by rollup (a) order by 1

select * from (select a, (select grouping(a)) as g from t group by rollup (a)) s where g = 1

select (select grouping(a)) from t group by a

select (select grouping(b)) from t group by a

select (select grouping(a)) from t

select a from t where (select grouping(a)) = 0 group by a

select sum((select grouping(a))) from t group by a

select (select grouping(a)) from t group by a, 1

select (select grouping(a, x) from u group by x limit 1) from t group by a

-- Calls with different arguments are different sort keys.
select a, b, grouping(a) from t group by cube (a, b) order by grouping(b), 3, 1, 2

create view v as select a, (select x from u where x = grouping(a)) as g from t group by rollup (a)

select substring(pg_get_viewdef('v') from 'WHERE.*AS g')

select * from v order by 1, 2
