-- A function that ALTER TABLE calls for each row sees the table with all its old rows.
create table t (n int, m int); insert into t values (10), (20), (30);
create function next_n() returns int language sql as 'select coalesce(max(n), 0) + 1 from t';
create function stable_n() returns int language sql stable as 'select coalesce(max(n), 0) + 1 from t';
create function rank_of(int) returns int language plpgsql stable as 'begin return (select count(*) from t where n <= $1); end';
create function is_known(int) returns bool language sql stable as 'select exists (select from t where n = $1)'

alter table t add a int default next_n(); select n, a from t order by n

alter table t add b int not null default stable_n(); select n, b from t order by n

alter table t alter m type bigint using stable_n(); select n, m from t order by n

alter table t alter b type bigint using rank_of(n) + next_n(); select n, b from t order by n

alter table t drop a, add c serial, add d int default next_n() check (d > 30), add e int generated always as (n * 2) stored; select * from t order by n

alter table t add g float8 default random(), add check (is_known(n))

alter table t add h int default 1, add check (not is_known(n))

alter table t drop constraint t_n_check

begin; insert into t (n, b, d) values (40, 0, 40); delete from t where n = 10;
alter table t add i int default next_n(); select n, i from t order by n; rollback

alter table t add primary key (n); alter table t add j int default next_n(); select n, j from t order by n

-- An operator, a cast or a domain's check may call the function.
create table u (n int, m int, o int); insert into u values (10, 1, 30), (20, 2, 30), (30, 3, 30);
create function plus_rows(int, int) returns int language plpgsql stable as 'begin return $1 + $2 + (select count(*) from u); end';
create operator ### (leftarg = int, rightarg = int, function = plus_rows);
create type tally as (rows int);
create function to_tally(int) returns tally language plpgsql stable as 'begin return row((select count(*)::int from u)); end';
create cast (int as tally) with function to_tally(int) as assignment;
create function is_in_u(int) returns bool language plpgsql stable as 'begin return exists (select from u where n = $1); end';
create domain known as int check (is_in_u(value))

alter table u alter m type bigint using m ### 1; select n, m from u order by n

alter table u alter m type int using (m::int::tally).rows; select n, m from u order by n

alter table u alter o type known; select n, o from u order by n

alter table u add a known default 30; select n, a from u order by n

alter table u add b known default 40

-- Another new column has its constant default.
create function sum_base() returns int language plpgsql stable as 'begin return (select sum(base) from u); end';
create function sum_step() returns int language plpgsql as 'begin return (select sum(step) from u); end'

alter table u add base int default 7, add total int default sum_base(); select n, base, total from u order by n

alter table u add steps int default sum_step(), add step int default 2; select n, step, steps from u order by n

create function sum_late() returns int language plpgsql stable as 'begin return (select sum(total) + count(late) from u); end'

alter table u add late int default sum_late(); select n, late from u order by n

-- The new column is there, and is NULL in each row.
create table items (name text); insert into items values ('c'), ('a'), ('b');
create function next_place() returns int language plpgsql as 'begin return (select coalesce(max(place), 0) + count(*) from items); end';
create function first_slot() returns int language plpgsql stable as 'begin return (select coalesce(max(slot), 0) + count(*) from items); end'

alter table items add place int not null default next_place(); alter table items add slot int default first_slot(); select * from items

insert into items (name) values ('d') returning *

select attname, attnum, atthasmissing from pg_attribute where attrelid = 'items'::regclass and attnum > 0 order by attnum

-- A stable default is computed once, and a volatile one for each row.
create sequence calls;
create function counted() returns bigint language plpgsql stable as $$ begin return nextval('calls'); end $$;
create function drawn() returns bigint language plpgsql as $$ begin return nextval('calls'); end $$

alter table items add once bigint default counted(); select name, once, currval('calls') from items

alter table items add x bigint default drawn(), add y bigint default nextval('calls'); select name, x, y from items

-- Partitions, heirs, and a table that holds the row type.
create table p (n int) partition by range (n); create table p1 partition of p for values from (0) to (15); create table p2 partition of p default;
insert into p values (10), (20), (30);
create index on p2 (n); create function next_p() returns int language sql as 'select coalesce(max(n), 0) + 1 from p'

alter table p add a int default next_p(); select tableoid::regclass, * from p order by n; select * from p2 order by n

select attname, attnum from pg_attribute where attrelid = 'p2'::regclass and attnum > 0 order by attnum

create table parent (n int); create table heir (x int) inherits (parent); insert into parent values (10); insert into heir values (20, 1), (30, 2);
create function next_parent() returns int language sql as 'select coalesce(max(n), 0) + 1 from parent'

alter table parent add a int default next_parent(); select * from parent order by n

create table second_heir () inherits (parent); create table third_heir () inherits (parent); insert into second_heir values (40, 0); insert into third_heir values (50, 0);
create function count_b() returns int language plpgsql as 'begin return (select count(*) * 100 + count(b) from parent); end'

alter table parent add b int default count_b(); select * from parent order by n

create table holder (v items)

alter table items add z int default next_n()
