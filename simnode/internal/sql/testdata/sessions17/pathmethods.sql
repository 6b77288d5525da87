-- The methods of jsonpath that convert an item.
create function try(item jsonb, path text, with_zone bool default false) returns text language plpgsql as $$ begin
return case when with_zone then jsonb_path_query_array_tz(item, path::jsonpath) else jsonb_path_query_array(item, path::jsonpath) end;
exception when others then return sqlstate || ' ' || sqlerrm; end $$

select i, m, try(i, '$.' || m)
from unnest(array['1', '0', '-1.5', '12.345', '3000000000', '1e30', '"1"', '" 7 "', '"1.5"', '"1e2"', '"0x10"', '"nan"', '"-inf"', '"x"', '""', '"t"', '"No"', '" t"',
'true', 'null', '{}', '[1, "2"]', '[[1]]']::jsonb[]) i,
unnest('{bigint(),integer(),number(),decimal(),decimal(3),"decimal(3, 1)","decimal(+2, -1)",boolean(),string(),string().type(),date()}'::text[]) m order by 1, 2

set timezone to 'America/New_York';
select i, m, z, try(to_jsonb(i), '$.' || m, z)
from unnest(array['2020-06-01', '10:20:30.456', '10:20:30.5+05:30', '10:20:30Z', '2020-06-01 10:20:30.456', '2020-06-01T23:59:59.9-08', '2020-06-01T10:20:30Z',
'2020-06-01 10:20:30 +05:30', '2020-06-01 10:20:30 EST', 'x', '2020-13-01']) i,
unnest('{date(),time(),time(1),time_tz(),time_tz(0),timestamp(),timestamp(2),timestamp_tz(),timestamp_tz(0),datetime(),timestamp().type(),datetime().string(),datetime().date()}'::text[]) m,
unnest('{f,t}'::bool[]) z order by 1, 2, 3; reset timezone

select try('1', 'strict $.decimal(0)'), try('1', '$.decimal(3000000000)'), try('1', '$.decimal(1, 3000000000)'), try('"10:00:00"', '$.time(3000000000)'), try('[1]', 'strict $.string()')

select '["2020-01-01", "2021-01-01", "x", 1]'::jsonb @? '$[*] ? (@.date() > "2020-06-01".date())', jsonb_path_query_array('["1", "x", 3]', '$[*] ? (@.integer() > 0)')

select '$.decimal( 5,-2 ).Time(3).date.string'::jsonpath, '$.BIGINT().number()'::jsonpath

select left(try('1', p), 5) from unnest('{$.date(1),$.time(-1),$.time(1.5),"$.time(1,2)","$.decimal(1,)","$.decimal(1,2,3)",$.string(,$.\"string\"()}'::text[]) p

create table t (p jsonpath default '$.integer()', n int check (to_jsonb(n) @@ '$.string() != "0"')); insert into t (n) values (1); table t

insert into t (n) values (0)

select z, try(to_jsonb('2020-06-01T10:20:30' || z), '$.datetime()') from unnest('{z,UTC,PDT,am,Japan}'::text[]) z
