-- ANALYZE computes the expressions of extended statistics with the safe search path.
create function helper(n int) returns int immutable language plpgsql as 'begin return n; end'; create function key(n int) returns int immutable language plpgsql as 'begin return helper(n); end'

create table t (n int, m int); insert into t values (1, 2); create statistics plain on n, m from t; create statistics direct on helper(n), m from t; analyze t

alter table t rename m to other; analyze t

create statistics indirect on key(n) from t

analyze t

vacuum t
