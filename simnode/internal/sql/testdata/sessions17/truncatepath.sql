-- TRUNCATE builds the indexes with the safe search path too. A session that has used them keeps their expressions.
create function helper(n int) returns int immutable language sql as 'select n'; create function key(n int) returns int immutable language sql as 'select n'

create table t (n int); create index on t (key(n)); insert into t values (1)

create or replace function key(n int) returns int immutable language sql as 'select helper(n)'

-- session other
truncate t
