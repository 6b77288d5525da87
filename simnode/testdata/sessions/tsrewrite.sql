-- An empty replacement removes its target.
select ts_rewrite(q, 'a', ''), ts_rewrite(q, 'a & b', ''), ts_rewrite(q, '', 'z') from unnest('{a, !a, b & c & a, a <-> b | !a}'::tsquery[]) q

select ts_parse('nowhere.default', 'a')

select ts_parse('pg_catalog.default', 'a')
