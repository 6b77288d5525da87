create table drawn as select g, g % 2 as odd from generate_series(1, 20) g

select * from drawn tablesample system_rows (1)

create extension tsm_system_rows

select count(*), count(distinct g), max(g) <= 20 from drawn tablesample system_rows (7)

select count(*) from drawn d tablesample system_rows (100) where d.odd = 1

-- arg 3
select count(*) from drawn tablesample system_rows ($1)

select n, (select count(*) from drawn tablesample system_rows (n)) from generate_series(0, 2) n

select * from drawn tablesample system_rows (-1)

select * from drawn tablesample system_rows (null)

drop extension tsm_system_rows
