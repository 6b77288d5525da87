-- Trigram and GiST indexes follow the session's thresholds, and find the rows of a large load.
create extension pg_trgm; create extension btree_gist; create table g (id int primary key, s text, room int, r int4range, exclude using gist (room with =, r with &&) where (id > 0)); create index on g using gin (s gin_trgm_ops); insert into g select i, 'word ' || i, i % 2, int4range(i, i + 2) from generate_series(100, 3000) i; insert into g values (1, 'Wörterbuch', 0, '[0,50)'), (2, 'worterbuch', 1, 'empty'), (-3, null, 0, '(,)')

select id from g where s % 'worterbücher' order by 1

set pg_trgm.similarity_threshold = 0.1

select id from g where s % 'terbücher' or s % 'buch' order by 1

set pg_trgm.similarity_threshold = 1

select id from g where s % 'WORTERBUCH' order by 1

set pg_trgm.word_similarity_threshold = 0.5

select id from g where 'buch' <% s order by 1

select id from g where s ilike '%WÖRT%' order by 1

select id from g where id > 0 and r @> 2000 order by 1

insert into g values (4, '', 0, '[2000,2001)')

insert into g values (4, '', 2, '[2000,2001)'), (5, '', 2, '[1,2001)')

update g set r = '[0,101)' where id = 1

update g set id = 3 where id = -3

insert into g values (4, '', 1, '[0,100)'), (5, '', 1, '[99,101)') on conflict do nothing returning id

-- Without regard to case, an expression finds the same rows with and without an index.
insert into g (id, s) values (-10, 'ſſſ'), (-11, 'SSS'), (-12, 'ıİı'), (-13, 'ΟΔΟΣ'), (-14, 'οδος'), (-15, 'οδοσ')

select id from g where s ~* 'sss' order by 1; select id from g where s || '' ~* 'sss' order by 1

select p, array(select id from g where id < 0 and s ~* p order by 1)
from unnest(array['ſ', '^[r-t]+$', '^[^s]+$', '^(i)', '\mı', 'οδος', 'οδοσ', '[Α-Ω]{4}', '^[à-ſ]+$']) p
