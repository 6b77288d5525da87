-- SEARCH and CYCLE with unusual recursive terms.
create table e (f int, t int, l varchar(5)); insert into e values (1,2,'a'),(1,3,'b'),(2,4,null),(3,4,null),(4,1,'c'),(4,5,'d'),(4,5,'d')

with recursive r(n) as (select 1 union all select distinct t from e, r where f = n) cycle n set c using p select * from r order by p

with recursive r(n) as (select 1 union select t from e, r where f = n) cycle n set c using p select * from r order by p

with recursive r(n, l) as (select 1, null::varchar union all select t, e.l from e, r where f = n) cycle l set c using p select * from r order by p, n

with recursive r(n) as (select 1 union all select t from e, r where f = n) search depth first by n set o cycle n set c using p select to_json(o), to_json(p) from r order by o

with recursive r(n) as (select 1 union all select t from e, r where f = n) search breadth first by n set o cycle n set c to 'y' default 'n' using p select to_json(o), c from r order by o

with recursive r(n) as (select 1 union all select n + 1 from r where cardinality(p) < 3) cycle n set c using p table r

with recursive r(n) as (select 1 union all select r.* from r where not c) cycle n set c using p table r

with recursive r(n) as (select 1 union all select * from r) cycle n set c using p table r

with recursive r(n) as (select 1 union all select generate_series(n, 2) from r) cycle n set c using p select * from r order by p

with recursive r(n) as (select 1 union all select (row_number() over ())::int from r) cycle n set c using p table r

with recursive r(n) as (select 1 union all select t from r left join e on f = n) cycle n set c using p select * from r order by p

with recursive r(n) as (select 1 union all select n from r) cycle n set c to 1 default 1 using p table r

with recursive r(n) as (select 1 union all select n from r) cycle n set c to null default 1 using p table r

with recursive r(n) as (select 1 union all select n from r) cycle n set c to 1 default true using p table r

with recursive r(n) as (select 1) cycle n set c using p table r

with recursive r(n) as (select 1 union all select 2) search depth first by n set o table r

with recursive r(n) as (select 1 union all select n from r) search depth first by n set p cycle n set c using p table r

with recursive r(n) as (select 1 union all select x from r q(x)) cycle n set c using p select a.*, b from r a join r b using (p)

with recursive r(n) as (select 1 union all select n + 1 from r) search depth first by n set o select * from r limit 3

with recursive r(n) as (select 1.0 union all select 1.00 from r) cycle n set c using p table r

with recursive r(n) as (select 'a' union all select 'B' from r) search depth first by n set o cycle n set c using p select * from r order by o desc

with recursive r(n) as (with x as (select 1 k) select k from x union all select k from r, x) cycle n set c using p table r

with recursive r(n) as (select 1 union all select n from r) cycle n set c using p select u.* from r, unnest(p) u(x int)

with recursive r(n) as (select 1 union all select n from r) cycle n set c using p select p[1], row(1) = any(p) from r
