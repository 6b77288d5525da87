-- The function of a new generated column sees the table with all its old rows.
create table t (n int); insert into t values (10), (20), (30);
create function rank_of(int) returns int immutable language plpgsql as 'begin return (select count(*) from t where n <= $1); end';
create function total(int) returns int immutable language sql as 'select sum(n)::int + $1 from t'

alter table t add a int not null generated always as (rank_of(n)) stored; select n, a from t order by n

alter table t add b int default 5, add c int generated always as (total(b)) stored check (c = 65); select n, b, c from t order by n

alter table t add d serial, add e int generated always as (total(d)) stored; select n, d, e from t order by n

alter table t alter a type bigint; select n, a from t order by n

begin; insert into t (n) values (40); delete from t where n = 10;
alter table t add f int generated always as (total(n)) stored; select n, a, f from t order by n; rollback

-- The check of the column's domain may call the function.
create domain ranked as int check (rank_of(value) > 0)

alter table t add g ranked generated always as (n + 1) stored; select n, g from t order by n

create table p (n int) partition by range (n); create table p1 partition of p for values from (0) to (25); create table p2 partition of p default;
create table parent (n int); create table heir () inherits (parent);
insert into p values (10), (20); insert into parent values (10), (20); insert into heir values (30), (40);
create function total_p(int) returns int immutable language plpgsql as 'begin return (select sum(n) + $1 from p); end';
create function total_heir(int) returns int immutable language plpgsql as 'begin return (select sum(n) + $1 from heir); end'

alter table p add a int generated always as (total_p(n)) stored; select * from p order by n

alter table parent add a int generated always as (total_heir(n)) stored; select * from parent order by n
