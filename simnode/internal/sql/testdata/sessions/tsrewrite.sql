-- An empty replacement removes its target.
select ts_rewrite(q, 'a', ''), ts_rewrite(q, 'a & b', ''), ts_rewrite(q, '', 'z') from unnest('{a, !a, b & c & a, a <-> b | !a}'::tsquery[]) q

select ts_parse('nowhere.default', 'a')

select ts_parse('pg_catalog.default', 'a')

-- The rules can come from a query.
create table synonyms (n int, target tsquery, substitute tsquery); insert into synonyms values (1, 'a', 'b | c'), (2, 'c & d', 'e'), (3, null, 'x'), (4, 'z', ''), (5, 'b', 'f & g')

select ts_rewrite(q, 'select target, substitute from synonyms order by n;'), ts_rewrite(q, 'select target, substitute from synonyms where false') from unnest('{a, a & d, d & c & h, z, z | y | a, "", q <-> r & p}'::tsquery[]) q

select ts_rewrite('a', 'select target from synonyms')

select ts_rewrite('a', $$select 'a', 'b'$$)

create table documents (v tsvector); insert into documents values ('a:1A,2B,3 b:4'), ('a c:1A'), (null)

select * from ts_stat('select v from documents') order by 1

select w, s.* from unnest('{ab, d, x}'::text[]) w, ts_stat('select v from documents', w) s order by 1, 2

select * from ts_stat('select 1')
