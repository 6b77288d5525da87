-- WINDOW defines each name once, from earlier names only, and is checked even if no call uses it.
create table t (g int, h int); insert into t values (1, 1), (2, 1), (3, 2)

select count(*) over w from t window w as (order by g), w as (order by h)

select 1 from t window w as (), w as ()

select count(*) over w from t window w as (w)

select count(*) over w from t window w as (v), v as (w)

select count(*) over w from t window w as (v order by g), v as (partition by h)

select g, count(*) over w from t window v as (partition by h), w as (v order by g) order by g

select 1 from t window w as (order by nothing)

select 1 from t window w as (nothing)

select g from t window w as (order by h) order by g

select 1 from t window w as (partition by rank() over ())

select count(*) over (order by rank() over ()) from t

select sum(rank() over ()) over () from t

select lag(rank() over ()) over () from t

select sum(rank() over ()) from t

select count(*) filter (where rank() over () > 1) over () from t

select count(*) filter (where rank() over () > 1) from t

select count(*) over (rows g preceding) from t

select count(*) over (order by g range between h preceding and current row) from t

select count(*) over (rows count(*) preceding) from t

select count(*) over (rows (select g) preceding) from t

select count(*) over (rows generate_series(1, 2) preceding) from t

select count(*) over (partition by '{}'::json) from t

select (select count(*) over (rows g preceding)) from t

-- GROUP BY can't name an output that is computed after the groups.
select rank() over (order by 1), count(*) from t group by 1

select rank() over (order by 1) r, count(*) from t group by r

select 1 + rank() over () from t group by rollup (1)

select rank() over () from t group by rank() over ()

select grouping(g) from t group by 1

select (select max(t.g)) from t group by 1

select (select rank() over ()) from t group by 1

select generate_series(1, rank() over (order by g)) from t order by 1

select lag(generate_series(1, 2)) over () from t
