-- Frames by a RANGE of infinite, missing and extreme values.
create table f (v float8); insert into f values ('-inf'), ('-inf'), (-1), (0), (1), (1e308), ('inf'), ('inf'), ('nan'), ('nan'), (null)

select v, count(*) over (order by v range between 'inf' preceding and 'inf' following) from f order by v

select v, count(*) over (order by v range between 'inf' preceding and 'inf' preceding) from f order by v

select v, count(*) over (order by v range between 'inf' following and 'inf' following) from f order by v

select v, count(*) over (order by v desc range between 'inf' preceding and 'inf' following) from f order by v

select v, count(*) over (order by v desc nulls last range between 'inf' following and unbounded following) from f order by v

select v, count(*) over (order by v range between 1 preceding and 1e308 following) from f order by v

select v, first_value(v) over w, last_value(v) over w from f window w as (order by v range between 'inf' preceding and 1 preceding) order by v

select v, count(*) over (order by nullif(v, 1e308)::float4 range between 'inf' preceding and 'inf' following) from f order by v

select v, count(*) over (order by v::numeric range between 'inf' preceding and 'inf' following) from f order by v

select v, count(*) over (order by v::numeric range between 'inf' preceding and 'inf' preceding) from f order by v

select v, count(*) over (order by v::numeric desc range between 'inf' following and 'inf' following) from f order by v

select v, count(*) over (order by v::numeric range between 1 preceding and 1 following) from f order by v

select count(*) over (order by v range 'nan' preceding) from f

select count(*) over (order by v range '-inf' preceding) from f

select count(*) over (order by v::numeric range 'nan' preceding) from f

select count(*) over (order by v range null preceding) from f

select v, count(*) over (order by v range between 9223372036854775807 preceding and 9223372036854775807 following) from unnest('{-9223372036854775808,-1,0,9223372036854775807}'::int8[]) v order by v

select v, count(*) over (order by v range between 2147483647 preceding and 2147483647 following) from unnest('{-32768,0,32767}'::int2[]) v order by v

select v, count(*) over (order by v range between 2147483647 following and 9223372036854775807 following) from unnest('{-2147483648,0,2147483647}'::int4[]) v order by v

select v, count(*) over (order by v rows between 9223372036854775807 preceding and 2147483648 following) from f order by v

select v, count(*) over (order by v groups between 9223372036854775807 preceding and 2147483648 following) from f order by v

select v, count(*) over (order by v range between '1 day' preceding and '1 day' following) from unnest('{-infinity,2020-01-01,2020-01-02,infinity,infinity}'::timestamp[]) v order by v

select v, count(*) over (order by v range between '1 day' preceding and '1 day' following) from unnest('{-infinity,2020-01-01,2020-01-02,infinity,infinity}'::timestamptz[]) v order by v

select v, count(*) over (order by v range between '1 day' preceding and '1 day' following) from unnest('{-infinity,2020-01-01,2020-01-02,infinity,infinity}'::date[]) v order by v

select v, count(*) over (order by v range between '2 hours' preceding and '2 hours' following) from unnest('{00:30,01:00,12:00,23:00,23:30}'::time[]) v order by v

select v, count(*) over (order by v range between '2 hours' preceding and '2 hours' following) from unnest('{00:30+00,01:00+00,12:00+00,23:00+00,23:30+00}'::timetz[]) v order by v
