-- A condition moves into a subquery before its volatile outputs are computed.
create table t (id int primary key, a int); insert into t select i, i % 3 from generate_series(1, 50) i;
create table calls (i int);
create function noted(int) returns int language sql as 'insert into calls values ($1) returning i';
create function same(int) returns int language plpgsql as 'begin return $1; end';
create function called() returns bigint language sql as 'with gone as (delete from calls returning 1) select count(*) from gone';
create view v as select id, a, noted(id) n from t

select * from (select id, noted(id) from t) x where id = 7

select called()

select * from (select id, same(10 / a) from t) x where id = 7

select * from v where n = 7

select called()

select * from v where id < 10 and n > 7 order by id

select called()

select (select n from v where v.id = t.id) from t where id < 4 order by id

select called()

-- A condition of a join stays outside.
select v.n from t join v on v.id = t.id where t.id < 4 order by 1

select called()

select * from (select a, noted(a) n, count(*) from t group by a) x where a = 1

select called()

select * from (select noted(a) n, count(*) from t group by 1) x where n = 1

select called()

select * from (select id, noted(id) from t union all select id, noted(-id) from t) x where id = 2 order by 2

select called()

select * from (select id, noted(id) from t order by id limit 9) x where id = 2

select called()

with w as (select id, noted(id) from t) select * from w where id = 2

select called()

-- With ORDER BY, DISTINCT ON chooses its rows before their other outputs are computed.
create table posts (id int primary key, who int, tags text[]);
insert into posts values (1, 1, '{a,b}'), (2, 1, '{c,d}'), (3, 2, '{e,f}'), (4, 3, '{g}'), (5, 3, '{}')

select distinct on (who) who, unnest(tags) from posts order by who, id desc

select distinct on (who) who, upper(unnest(tags)), generate_series(1, 3) from posts order by who, id limit 4 offset 1

select distinct on (id) id, unnest(tags) from posts order by id

select distinct on (who) who, unnest(tags) tag from posts order by who, tag desc

select distinct on (unnest(tags)) unnest(tags), generate_series(1, 2) from posts order by 1

select distinct on (id) id, unnest(tags) from posts where id = 1

select distinct on (who) who, unnest(array[count(*), max(id)]), rank() over (order by who) from posts group by who, id order by who, id

select distinct on (who) who, noted(id) from posts order by who, id desc

select called()
