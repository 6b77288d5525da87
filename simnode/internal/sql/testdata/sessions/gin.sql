-- GIN indexes find empty, NULL and differently written equal values.
create table g (id int primary key, j jsonb, a int[], n numeric[], s text[], f float8[], v tsvector, c char(3)[], iv interval[], vc varchar[]); insert into g (id, j, a, s, v) select i, jsonb_build_object('k', i), array[i], array['x' || i], to_tsvector('simple', 'w' || i) from generate_series(100, 3000) i; insert into g values (1, '{"a": 1.0, "e": {}, "l": [[1], {"x": null}]}', '{}', '{1.00,NaN}', '{A,null}', '{-0,NaN}', 'internationalizations:1A b:2', '{a}', '{1 day}', '{a}'), (2, '"a"', '{{1,2},{3,4}}', null, '{null}', null, '', null, null, null), (3, '["a", 1e2, []]', '[2:3]={1,2}', '{}', '{""}', '{}', 'b', '{}', '{}', '{}'); create index on g using gin (j); create index on g using gin (a, n, s, f, c, iv, vc); create index on g using gin (v) where id > 1; create index on g using gin ((j -> 'l') jsonb_path_ops); create index on g using gin (strip(v))

select count(*), min(id) from g where j @> '{"a": 1}'

select count(*), min(id) from g where j @> '{"e": {}}'

select count(*), min(id) from g where j @> '"a"'

select count(*), min(id) from g where j @> '100.0'

select count(*), min(id) from g where j @> '[]'

select count(*), min(id) from g where j ? 'a'

select count(*), min(id) from g where j ?& '{}'

select count(*), min(id) from g where j ?& '{a,null}'

select count(*), min(id) from g where j ?| '{}'

select count(*), min(id) from g where j -> 'l' @> '[{"x": null}]'

select count(*), min(id) from g where '{"k": 200}' <@ j or j ? 'e'

select count(*), min(id) from g where a = '{}'

select count(*), min(id) from g where a @> '{}'

select count(*), min(id) from g where a && '{}'

select count(*), min(id) from g where a @> '{1,4}'

select count(*), min(id) from g where a = '{1,2}'

select count(*), min(id) from g where a <@ '{1,2}'

select count(*), min(id) from g where n @> '{1}'

select count(*), min(id) from g where n && '{NaN}'

select count(*), min(id) from g where s = '{null}'

select count(*), min(id) from g where s = '{A,null}'

select count(*), min(id) from g where s @> '{""}'

select count(*), min(id) from g where f @> '{0,NaN}'

select count(*), min(id) from g where c @> '{"a "}'

select count(*), min(id) from g where iv @> '{24 hours}'

select count(*), min(id) from g where vc @> '{a}'

select count(*), min(id) from g where vc::text[] @> '{a}'

select count(*), min(id) from g where v @@ 'b'

select count(*), min(id) from g where v @@ 'b' and id > 1

select count(*), min(id) from g where v @@ '!b' and id > 1

select count(*), min(id) from g where strip(v) @@ 'internationalizat:*'

select count(*), min(id) from g where strip(v) @@ '!!b'

select count(*), min(id) from g where v @@ '!x <-> b' and id > 1

select count(*), min(id) from g where exists (select from g h where h.a && g.a and h.id <> g.id) and id < 9
