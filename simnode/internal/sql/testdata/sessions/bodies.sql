-- An SQL-standard body means the objects that it named when it was made.
create type mood as enum ('sad', 'glad'); create table acct (id int primary key, name text, total int default 0, m mood);
create unique index on acct (lower(name)) where total >= 0; create table log (id int, note text);
create function twice(n int) returns int return n * 2

create function total_of(who int) returns int return (select twice(total) from acct where id = who);
create function everyone() returns table (id int, note text) begin atomic select * from log order by id; end;
create function glad() returns bigint return (select count(*) from public.acct where public.acct.m = 'glad'::mood);
create function open_acct(n int, who text) returns text begin atomic
  insert into acct (id, name, m) values (n, who, 'glad') on conflict (lower(name)) where total >= 0
  do update set total = acct.total + 1, name = excluded.name returning acct.name || total;
end;
create procedure pay(who int, amount int) begin atomic
  with paid as (update acct set total = total + amount where id = who returning id, name) insert into log select * from paid;
  merge into acct using log on acct.id = log.id + 100 when matched then update set total = 0
    when not matched and note = 'none' then insert (id, name) values (log.id + 100, note);
  delete from log where log.id < 0;
end

select open_acct(1, 'ann'), open_acct(2, 'Ann')

call pay(1, 5)

alter table acct rename total to balance; alter table acct rename name to total; alter table acct rename to account;
alter table account add amount int, add name text; create table acct (id int);
create schema old; alter table log set schema old; alter table old.log rename note to remark; alter table old.log add more int;
alter function twice rename to doubled; alter type mood rename value 'glad' to 'happy'; alter type mood rename to feeling

select open_acct(3, 'bob'), open_acct(4, 'BOB')

call pay(3, 7)

select total_of(1), total_of(3), glad(); select * from everyone(); select * from account order by id

select pg_get_functiondef('total_of'::regproc) ~ 'doubled.*balance.*FROM account', pg_get_function_sqlbody(oid) ~ '''happy''::feeling', prosrc
from pg_proc where proname = 'glad'

drop table old.log

drop function doubled

alter table account drop balance

alter table account alter total type varchar

alter table account drop m cascade

select proname from pg_proc where pronamespace = 'public'::regnamespace order by 1

drop schema old cascade

select proname from pg_proc where pronamespace = 'public'::regnamespace order by 1

set datestyle = dmy; create function birthday() returns date return date '01/02/03'; reset datestyle

select birthday()

create table sliced (k int, v int) partition by list (k); create table slice partition of sliced for values in (1);
create view shown as select k as key, v from sliced;
create procedure fill() begin atomic
  insert into slice values (1, 1); update slice set v = v + slice.k where k = 1; insert into shown (key, v) values (1, 5);
  update shown set v = v + key where shown.v = 5;
end

alter table sliced rename k to kind; alter table slice rename to part; alter view shown rename key to id; alter view shown rename to seen

call fill(); select * from sliced order by v

create temporary table passing (n int); create function passed() returns bigint return (select count(*) from passing);
alter table passing rename to past; select passed()

-- A body goes with the type of a column that it names.
create domain going as int; create table typed (stays int, goes going);
create function reads_going() returns int return (select goes from typed); create function reads_staying() returns int return (select stays from typed);
drop domain going cascade

select reads_going()

select reads_staying()
