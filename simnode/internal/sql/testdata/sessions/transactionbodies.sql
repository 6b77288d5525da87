-- An SQL function with a transaction command is refused when it is called, before any statement runs.
create sequence s; create function f() returns bigint language sql as $$select nextval('s'); begin; select 1::bigint$$

select f()

select nextval('s')

create function many() returns setof int language sql as 'savepoint a; select 1'

select * from many()

create function constant() returns int immutable language sql as 'start transaction; select 1'

select constant()

create procedure p() language sql as 'commit'

call p()

create function last() returns int language sql as 'select 1; commit'

create function wrong() returns int language sql as 'rollback; select nosuch'

create function standard() returns int begin atomic commit; select 1; end
