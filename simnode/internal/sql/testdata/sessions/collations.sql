-- COLLATE of a column counts in the rows that a function returns, and that of a variable in its uses.
create table names (plain text, bytes text collate "C"); insert into names values ('a', 'a'), ('B', 'B');
create function all_names() returns setof names language sql as 'table names'

select min(plain), min(bytes) from all_names(); select bytes from all_names() order by bytes

do $$ declare bytes text collate "C" := 'B'; plain text collate pg_catalog."default" := 'B';
begin assert bytes < 'a'; assert plain > 'a'; bytes := bytes || 'É'; assert lower(bytes) = 'bÉ'; end $$

-- The collation of a variable yields to one that is written, and the default to that of a column.
do $$ declare c text collate "C" := 'B'; d text collate pg_catalog."default" := 'B';
begin assert c > 'a' collate "default"; assert d < 'a' collate "C"; assert d < (select max(bytes) from names); end $$

-- A parameter under COLLATE is a text.
-- arg a
select $1 collate "C" < 'B', $1 collate "default" < 'B'
