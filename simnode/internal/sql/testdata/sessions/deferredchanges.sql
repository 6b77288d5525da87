-- What is deferred runs by the definitions of its time, and not at all if its trigger or constraint is gone.
create table o (i int); create table fired (what text);
create function note() returns trigger language plpgsql as $$ begin insert into fired values (tg_name || ' ' || tg_table_name); return null; end $$;
create constraint trigger dc after insert on o initially deferred for each row execute function note()

begin; insert into o values (1); savepoint s; drop trigger dc on o; set constraints all immediate; table fired; rollback to s; commit; table fired

begin; insert into o values (1); alter trigger dc on o rename to cd; alter table o rename to q; commit; table fired

begin; insert into q values (1); drop trigger cd on q;
create constraint trigger cd after insert on q initially deferred for each row execute function note(); commit; table fired

create table parts (k int) partition by list (k); create table part partition of parts default;
create constraint trigger above after insert on parts initially deferred for each row execute function note();
create constraint trigger below after insert on part initially deferred for each row execute function note()

insert into parts values (1)

begin; insert into parts values (1); drop trigger below on part; commit; table fired

begin; insert into q values (1); insert into part values (1); drop function note cascade; commit; table fired

create table p (id int primary key, n int); create table c (x int, p int references p initially deferred); insert into p values (1); insert into c values (0, 1)

begin; delete from p; drop table c; set constraints all immediate

rollback; begin; insert into c values (0, 2); drop table p cascade; set constraints all immediate

rollback; begin; delete from p; alter table c rename to d; alter table d drop x; set constraints all immediate

rollback; begin; delete from p; alter table c rename p to up; delete from c; set constraints all immediate

rollback; begin; insert into c values (0, 2); create index on p (n); insert into p values (2); set constraints all immediate

rollback
