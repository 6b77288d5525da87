-- Text search, GIN and GiST have PostgreSQL's limits of size.
create function noise(n int) returns text language sql
return (select left(string_agg(encode(sha256(g::text::bytea), 'base64'), ''), n) from generate_series(1, n / 40 + 1) g);
create function word(n int, seed int default 0) returns text language sql
return (select left(translate(string_agg(md5(seed || '.' || g), ''), '0123456789', 'ghijklmnop'), n) from generate_series(1, n / 32 + 1) g);
create table words as select g, word(2000, g) w from generate_series(1, 530) g;
create extension btree_gin; create extension btree_gist; create extension hstore; create extension pg_trgm;
create table t (a text[], j jsonb, s text, h hstore, trigrams text, g text, v tsvector, included text, x text);
create index on t using gin (a); create index on t using gin (j, s, h, trigrams gin_trgm_ops); create index on t using gist (g);
create index on t using gist (v) include (included); create index on t using gin (string_to_array(x, ',')) where s is null

select length(to_tsvector('simple', string_agg(w, ' '))) from words

select length(to_tsvector('simple', string_agg(w, ' '))) from words where g <= 520

select length(to_tsvector('simple', jsonb_agg(w))) from words

select length(string_agg(w, ' ')::tsvector) from words

select length(to_tsvector('simple', string_agg(w, ' ') filter (where g % 2 = 0)) || to_tsvector('simple', string_agg(w, ' ') filter (where g % 2 = 1))) from words

select string_agg(w, ' ') @@ 'a'::tsquery from words

select to_tsvector('simple', word(2048) || ' a'), length(to_tsvector('simple', word(2046))), length(word(2046)::tsvector)

select word(2048)::tsvector

select numnode(word(2046)::tsquery), plainto_tsquery('simple', word(2048) || ' a')

select word(2048)::tsquery

-- before 15.19
-- Like the simulator, these versions also refuse a word of exactly 2,047 bytes. 15.20 accepts it.
select to_tsvector('simple', word(2047) || ' a'), plainto_tsquery('simple', word(2047) || ' a')

-- before 15.19
select word(2047)::tsvector

-- before 15.19
select word(2047)::tsquery

select numnode(string_agg(w, ' | ')::tsquery) from words

select numnode(plainto_tsquery('simple', string_agg(w, ' '))) from words

select numnode(websearch_to_tsquery('simple', string_agg(w, ' '))) from words where g <= 520

insert into t (a) values (array[noise(2700), noise(2699), repeat('a', 9000)])

insert into t (a) values (array['a', noise(3000)])

update t set a = array[noise(9000)]

insert into t (j, trigrams) values (jsonb_build_array(noise(9000)), noise(9000))

insert into t (s) values (noise(3000))

insert into t (h) values (hstore('a', noise(3000)))

insert into t (h) values (hstore(noise(3000), null))

insert into t (g) values (noise(3000)), (repeat('a', 9000))

insert into t (g) values (noise(9000))

insert into t (v, included) values ('a', noise(9000))

insert into t (x) values (noise(3000))

insert into t (x, s) values (noise(3000), '')

create index on t using gin (x)

-- GiST stores three bytes for each different trigram.
create table fuzzy (s text); create index on fuzzy using gist (s gist_trgm_ops)

insert into fuzzy values (word(2000)), (repeat(word(2000), 20))

insert into fuzzy values (word(20000))
