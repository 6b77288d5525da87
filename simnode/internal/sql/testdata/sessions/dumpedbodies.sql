-- The definition of a body that writes names its sequences, and the schemas of its functions.
create schema aside; create sequence aside.numbers; create function aside.twice(int8) returns int8 return $1 * 2; create table drawn (n int8);
create procedure draw() begin atomic insert into drawn values (aside.twice(nextval('aside.numbers'))); end

select pg_get_functiondef('draw'::regproc) like '%aside.twice(nextval(''aside.numbers''%'

drop schema aside cascade
