select j, jsonb_hash(j), jsonb_hash_extended(j, 0), jsonb_hash_extended(j, 1), jsonb_hash_extended(j, -7234567890123456789)
from unnest(array['{}', '[]', 'null', 'true', 'false', '""', '"äb"', '0', '0.00', '1', '1.00', '-1', '10000', '1e20', '0.00001', '1e-30',
  '12345.678900', '100000001', '[[]]', '[{}]', '[1, [2, null], {"a": false}]', '{"bb": {"c": [true, "a longer text than twelve bytes"]}, "a": 1.5}',
  null]::jsonb[]) j

select jsonb_hash(jsonb_agg(n * 1.25)), jsonb_hash_extended(jsonb_object_agg(n, n % 2 = 0), 42), jsonb_hash_extended('1', null) from generate_series(1, 100) n
