-- What stored SQL names can be renamed at any time, and dropped only with it.
create sequence numbers; create function label(n bigint) returns text return 'no. ' || n;
create table invoice (id int, code text default label(nextval('numbers')), note text default '16384');
create view next_number as select nextval('numbers') from invoice; create function draw() returns bigint return nextval('numbers') + (select 0)

begin; alter function label rename to caption; insert into invoice (id) values (1) returning *; commit

select draw(); alter sequence numbers rename to counter; select draw()

alter table invoice rename to bill; select pg_get_viewdef('next_number')

select classid::regclass from pg_depend where refclassid = 'pg_class'::regclass and refobjid = 'counter'::regclass order by classid::regclass::text

drop sequence counter

drop sequence counter cascade; insert into bill (id) values (2) returning *, to_regclass('next_number'), to_regproc('draw')

create sequence own; create table ticket (id int, code text default 't' || nextval('own'), kind text default 'bill'::regclass);
alter sequence own owned by ticket.id; alter table ticket add check (id <> 'ticket'::regclass::int)

drop table bill

drop table ticket; drop table bill; select to_regclass('own')
