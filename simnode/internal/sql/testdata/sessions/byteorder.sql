-- The collation "C" reaches the elements of arrays, the fields of rows and the variables of functions.
create table t (id int, c text collate "C", list text[] collate "C", padded char(2) collate "C");
insert into t values (1, 'a', '{a}', 'a'), (2, 'B', '{B}', 'B'), (3, '_', '{_}', '_'); create index on t (list)

select array['B' collate "C"] < array['a'], array['B'] < array['a'], greatest(array['B' collate "C"], array['a'])

select id from t order by list

select id from t order by array[c] desc

select id from t order by array[padded]

select id from t where list > '{Z}' order by id

select min(list), max(array[c]), array_agg(id order by list) from t

select id from t order by row(c, id)

select id from t order by row(list)

select a.id, b.id from t a, t b where row(row(a.c)) < row(row(b.c)) order by 1, 2

create table whole (c text collate "C"); insert into whole values ('a'), ('B'); select whole from whole order by whole

select distinct list from t order by 1

create function less(a text, b text) returns bool language plpgsql as 'declare v text := a; begin return v < b; end';
create function less_sql(a text, b text) returns bool language sql as 'select 1; select a < b';
create function inlined(a text, b text) returns bool return a < b;
create function first(a text[]) returns text language plpgsql as 'begin return (select min(e) from unnest(a) e); end';
create function raised(a text) returns text language plpgsql as 'begin return upper(a); end'

select less('B' collate "C", 'a'), less('B', 'a'), less_sql('B' collate "C", 'a'), less_sql('B', 'a'), inlined('B' collate "C", 'a')

select less(c, 'Z'), less_sql(c, 'Z'), inlined(c, 'Z') from t order by id

select first(array_agg(c)), first('{a,B}'), raised('é' collate "C"), raised('é') from t

do $$ declare v t.c%type := 'B'; r whole; begin r.c := 'B'; assert v < 'a'; assert r.c < 'a'; end $$

select width_bucket('a' collate "C", array['B', 'c']), width_bucket('a'::text, array['B', 'c']), width_bucket(5, array[1, 4, 9])
