-- DISTINCT ON sorts by its expressions, after those of ORDER BY.
create table t (a int, b text, c int); insert into t values (3, 'b', 1), (1, 'B', 2), (null, 'a', 3), (2, 'A', 4), (1, 'a', 5), (3, 'a', 6)

select array(select distinct on (a) a from t)

select array(select distinct on (b) b from t)

select array(select distinct on (b collate "C") b from t)

select array(select distinct on (a, b) c from t)

select array(select distinct on (b, a) c from t)

select array(select distinct on (-c) c from t)

select array(select distinct on (a, b) c from t order by a desc)

select array(select distinct on (a, b) c from t order by b desc)

select array(select distinct on (a) a from t limit 2)

select array(select distinct on (a) a from t offset 1 limit 1)

select array(select distinct on (count(*)) count(*) from t group by b)

select array(select distinct on (a, a) a from t order by a, a, c)

select array(select distinct on (x) x from (select distinct on (a) -a x from t) s)

select array(select distinct on (1) generate_series(3, 1, -1))

select distinct on (a) a from t order by c

select distinct on (a, b) a from t order by a, c, b

select distinct on (a) a from t fetch first 1 row with ties

select distinct on (x) x from (values ('1'::xid)) v(x)

create view v as select distinct on (a, b) c from t order by a; select pg_get_viewdef('v'), array(select c from v)

create view w as select distinct on (a) a from t; select pg_get_viewdef('w'), array(select a from w)
