-- A recursive query reads itself once, in FROM of its recursive term, where it can only add rows.
with recursive r(n) as (select 1 union all select n + 1 from generate_series(1, 2) n where n in (select n from r)) select * from r

with recursive r(n) as (select 1 union all select (select n + 1 from r)) select * from r

with recursive r(n) as (select 1 union all select n + 1 from r where exists (select from r)) select * from r

with recursive r(n) as (select 1 union all select 2 from generate_series(1, (select max(n) from r))) select * from r

with recursive r(n) as (select 1 union all (select 2 order by (select n from r))) select * from r

with recursive r(n) as (select 1 union all select distinct on ((select n from r)) 2) select * from r

with recursive r(n) as (select 1 union all select (count(*) over (order by (select n from r)))::int) select * from r

with recursive r(n) as (select 1 union all values ((select n from r))) select * from r

with recursive r(n) as (select n from r union all select 1) select * from r

with recursive r(n) as (select (select n from r) union all select 1) select * from r

with recursive r(n) as (select 1 union all select a.n + 1 from r a, r b) select * from r

with recursive r(n) as (select 1 union all (select n + 1 from r union all select n + 2 from r)) select * from r

with recursive r(n) as (select 1 union all select g from generate_series(1, 2) g left join r on n = g) select * from r

with recursive r(n) as (select 1 union all select g from r right join generate_series(1, 2) g on n = g) select * from r

with recursive r(n) as (select 1 union all select g from r full join generate_series(1, 2) g on n = g) select * from r

with recursive r(n) as (select 1 union all select g from generate_series(1, 2) g left join (select * from r) s on n = g) select * from r

with recursive r(n) as (select 1 union all (select 2 except select n from r)) select * from r

with recursive r(n) as (select 1 union all (select n from r except all select 2)) select * from r

with recursive r(n) as (select 1 union all (select n from r intersect all select 1)) select * from r

with recursive r(n) as (with w as (select n from r) select 1 union all select n from w) select * from r

with recursive r(n) as (select 1 union all select m from (select max(n) m from r) s) select * from r

with recursive r(n) as (select 1 union all select n + 1 from r for update) select * from r

with recursive r(n) as (select 1 union all select n + 1 from r limit 1) select * from r

with recursive r(n) as (select 1 union all select n + 1 from r offset 1) select * from r

with recursive r(n) as (select 1 union all select n from s), s(n) as (select 1 union all select n from r) select * from r

create table t (n int); with recursive r(n) as (insert into t select n from r returning n) select * from r

-- These are allowed.
with recursive r(n) as (select 1 union all select n + 1 from (select n from r) s where n < 3) select * from r

with recursive r(n) as (select 1 union all select n + 1 from r left join generate_series(1, 2) g on n = g where n < 3) select * from r

with recursive r(n) as (select 1 union all (select n + 1 from r except select 3)) select * from r

with recursive r(n) as (select 1 union all (select n + 1 from r intersect select 2)) select * from r

with recursive r(n) as (select 1 union all (with w as (select n from r) select n + 1 from w where n < 3)) select * from r

with recursive r(n) as (select 1 union all select n + 1 from r where n < (with r as (select 3 m) select m from r)) select * from r

with recursive r(n) as (with r as (select 5 n) select n from r) select * from r

with recursive r(n) as (with r as (select 5 n) select n from r union all select n + 1 from r) select * from r

with recursive r(n) as (select 1 union all select n + 1 from r where n < (with recursive r(m) as (select 1 union all select m + 1 from r where m < 3) select max(m) from r)) select * from r

-- Only the outermost WITH can write, and only what has RETURNING can be read.
create table u (n int)

select * from (with w as (insert into u values (1) returning n) select * from w) s

select (with w as (insert into u values (1) returning n) select n from w)

insert into u with w as (delete from u returning n) select * from w

with v as (with w as (insert into u values (1) returning n) select * from w) select * from v

with w as (insert into u values (1)) select * from w

with recursive w as (select 1 n) merge into u using w on true when not matched then insert values (w.n)

with w as (insert into u values (2) returning n) select n from w union select 3 order by 1

select * from u a join u b using (n) as a

select * from u
