-- A full join needs an equality of its two sides, unless a condition above it drops the rows of one.
create table a (x int, y text); create table b (x int8, y varchar); insert into a values (1, 'a'), (null, 'b'); insert into b values (1, 'a'), (2, null);
create view loose as select a.x ax, b.x bx from a full join b on a.x < b.x

select count(*) from a full join b on a.x = b.x or a.y = b.y

select count(*) from a full join b on a.x is not distinct from b.x

select count(*) from a full join b on a.x = 1

select count(*) from a full join b on a.x < b.x and true

select count(*) from a full join b on a.x = any(array[b.x])

select count(*) from a full join b on a.x + b.x = 2

table loose

select count(*) from a full join b on true

select count(*) from a full join b on false

select count(*) from a full join b on 1 = 1

select count(*) from a full join b on a.x < b.x and false

select count(*) from a full join b on a.x = b.x and (a.y = b.y or b.y is null)

select count(*) from a full join b on coalesce(a.x, 0) = coalesce(b.x, 0)

select count(*) from a full join b on (a.x, a.y) = (b.x, b.y)

select count(*) from a full join b on not a.x <> b.x

select count(*) from a full join b on a.x in (b.x)

select count(*) from a full join b on a.x = b.x or false

select count(*) from a full join b on a.x = b.x and a.y = 'a' or a.x = b.x and b.y = 'b'

select count(*) from a full join b on array[a.y] = array[b.y::text]

select count(*) from a natural full join b

select count(*) from a full join b on a.x < b.x where a.x > 0

select count(*) from a full join b on a.x < b.x where not b.x is null

select count(*) from a full join b on a.x < b.x where a.x > 0 or b.x > 0

select count(*) from a full join b on a.x < b.x where false

select count(*) from a full join b on a.x < b.x join a c on c.x = a.x

select count(*) from loose where bx = 2

select count(*) from loose join a on x = ax

select * from (select ax, count(*) from loose group by 1) s where ax = 1

update a set y = y from loose where x = ax

with unused as (table loose) select 1
