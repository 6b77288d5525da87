-- The locks that pg_locks shows as held.
create table a (n int); create table b (n int); create table c (n int)

create view held as select locktype, relation::regclass::text, classid, objid, objsubid, mode, granted, pid = pg_backend_pid() mine from pg_locks join pg_database d on d.oid = database and datname = current_database() where locktype = 'advisory' or relation::regclass::text in ('a', 'b', 'c') order by 1, 2, 3, 4

begin; table a; insert into b values (1); lock c in share mode; select pg_advisory_lock(-2), pg_advisory_xact_lock_shared(3, 4), txid_current() > 0

select locktype, mode, virtualxid = virtualtransaction from pg_locks where pid = pg_backend_pid() and database is null order by 1

-- session other
table held

-- session
commit; table held; select pg_blocking_pids(pg_backend_pid())

-- Tables that are locked after many rows.
create table many (id int primary key)

begin; insert into many select generate_series(1, 300); table a; insert into b values (1); lock c nowait; table held; rollback
