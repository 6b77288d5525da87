-- PostgreSQL rewrites a table before its heirs. A stable function can't see the rewritten rows, and a volatile one can.
create table parent (n int); create table heir () inherits (parent); create table second_heir () inherits (parent);
insert into parent values (10), (20); insert into heir values (30); insert into second_heir values (4), (5);
create function stable_next() returns int stable language sql as 'select coalesce(max(n), 0) + 1 from parent';
create function stable_sum() returns int stable language plpgsql as 'begin return (select sum(n) from parent); end';
create function volatile_sum() returns int language sql as 'select sum(n)::int from parent'

begin; alter table parent alter n type int using n + stable_next(); select tableoid::regclass, n from parent order by 1, 2; rollback

begin; alter table parent alter n type int using n * 1000 + stable_sum(); select tableoid::regclass, n from parent order by 1, 2; rollback

begin; alter table parent alter n type int using n * 1000 + volatile_sum(); select tableoid::regclass, n from parent order by 1, 2; rollback

begin; insert into heir values (7); delete from second_heir where n = 4;
alter table parent alter n type int using n * 1000 + stable_sum(), add check (n > 1000); select tableoid::regclass, n from parent order by 1, 2; rollback

-- The default's function doesn't read the new column, which the heirs get after the table.
alter table parent add b int default volatile_sum(); select * from parent order by n

-- A domain's check sees the old rows too.
create table t (n int); insert into t values (10), (20), (30);
create function next_n() returns int stable language sql as 'select coalesce(max(n), 0) + 1 from t';
create domain up_to_next as int check (value <= next_n()); create domain above_next as int check (value > next_n())

alter table t add g up_to_next default 31

alter table t add h above_next default 25

select * from t order by n
