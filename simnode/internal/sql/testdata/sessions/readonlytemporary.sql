-- A read-only transaction may change the rows of temporary tables, and nothing else.
create table lasting (i int); insert into lasting values (0); create temp table passing (id serial primary key, i int);
create function keep(int) returns void language plpgsql as 'begin insert into passing (i) values ($1); end';
create function spill() returns trigger language plpgsql as 'begin insert into lasting values (1); return null; end';
create temp table spilling (i int); create trigger spill after insert on spilling execute function spill()

set default_transaction_read_only = on

insert into passing (i) select i from lasting

select keep(5)

update passing set i = i + 1

select * from passing order by id for update

with gone as (delete from passing where i = 1 returning *) select * from gone

with gone as (delete from lasting returning *) insert into passing (i) select i from gone

select * from passing, lasting for update

insert into spilling values (1)

insert into passing (i) select i from lasting for update

select * from (select * from lasting for share) locked

truncate passing

alter table passing add column j int

select * from passing
