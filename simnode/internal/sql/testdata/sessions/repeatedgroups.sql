-- unordered
-- Two outputs with one expression are two grouping columns if GROUP BY names each.
select g a, g b from generate_series(1, 2) g group by a, rollup (b)

-- unordered
select g a, g b from generate_series(1, 2) g group by rollup (a), b

-- unordered
select g a, g b, count(*) from generate_series(1, 2) g group by cube (1, 2)

-- unordered
select g a, g b from generate_series(1, 2) g group by grouping sets (a, b)

-- unordered
select g + 1 a, g + 1 b from generate_series(1, 2) g group by rollup (a, b)

-- unordered
select g a, g b, g c from generate_series(1, 2) g group by rollup (b)

-- unordered
select g a, g b, g c from generate_series(1, 2) g group by c, rollup (b)

-- unordered
select g a, g b from generate_series(1, 2) g group by g, rollup (b)

-- unordered
select g a, g b from generate_series(1, 2) g group by a, b

-- unordered
select g a, g b, grouping(g) from generate_series(1, 2) g group by a, rollup (b)

-- unordered
select g a, g b from generate_series(1, 2) g group by distinct a, rollup (b, b)

-- unordered
select 1 a, 1 b from generate_series(1, 2) g group by a, rollup (b)

-- unordered
select * from (select g a, g b from generate_series(1, 2) g group by a, rollup (b)) s where b is null

-- unordered
select a, b from (select g a, g b from generate_series(1, 2) g) s group by a, rollup (b)

-- unordered
select a, b from (select 1 a, 1 b from generate_series(1, 2) g) s group by rollup (a, b)

-- unordered
create view v as select g a, g b from generate_series(1, 2) g group by a, rollup (b); select * from v

-- unordered
-- A subquery sees NULL for a column that the group's set lacks.
select g, (select g) from generate_series(1, 2) g group by rollup (g)

-- unordered
select g, h, (select g + h), exists (select where h is null) from generate_series(1, 2) g, generate_series(1, 2) h group by cube (g, h)

-- unordered
select g, h from generate_series(1, 2) g, generate_series(1, 2) h group by g, rollup (h) having (select h is null)

-- unordered
select g, h, (select x from (select h x) s) from generate_series(1, 2) g, generate_series(1, 2) h group by grouping sets (g, h)

select 1 from generate_series(1, 2) g group by cube (g, g, g, g, g, g, g, g, g, g, g, g, g)

select 1 from generate_series(1, 2) g group by cube (g, g, g, g, g, g, g), cube (g, g, g, g, g, g, g)
