-- Expressions are equal if they resolve alike, however their casts are written.
create table t (at timestamp, z timestamptz, n int, v varchar(5), d numeric);
insert into t values ('2020-01-01 10:00', '2020-01-01 10:00Z', 1, 'abc', 1.5)

select at::date, cast(z as date) from t group by date(at), date(z)

select date(at) from t group by at::date

select n::bigint, n::float8, d::int, v::text from t group by int8(n), float8(n), int4(d), text(v)

select lower(v::text), sqrt(n::float8), n::numeric + d from t group by lower(v), sqrt(n), n + d

select n::numeric(3, 1) from t group by n::numeric

select n::numeric(3, 1) from t group by "numeric"(n)::numeric(3, 1)

select distinct at::date from t order by date(at)

select distinct on (date(at)) n from t order by at::date

select grouping(date(at)) from t group by rollup (at::date)

select string_agg(distinct n::text, ',' order by text(n)), array_agg(distinct date(at) order by at::date) from t

create unique index on t (date(at)); insert into t (at) values ('2020-01-01') on conflict ((at::date)) do nothing

select at::date from t group by date(z)

select n::bigint from t group by n::smallint

select v::varchar(2) from t group by v::varchar(3)

select n + 1 from t group by int4pl(n, 1)
