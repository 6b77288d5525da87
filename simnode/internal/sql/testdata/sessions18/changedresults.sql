-- Version 18 gives other results than 17.
select extract(quarter from make_interval(months => m)) from unnest(array[-13, -12, -4, -3, -1, 0, 4]) m

create table elder (n int); create table heir () inherits (elder); insert into heir values (1), (2); analyze elder

select reltuples from pg_class where relname = 'heir'
