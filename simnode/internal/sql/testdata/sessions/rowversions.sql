-- The column xmin, as optimistic locking uses it, and ctid, as the removal of duplicates does.
create table doc (id int primary key, v int); create table seen (id int, x xid);
insert into doc values (1, 0), (2, 0)

insert into doc values (3, 0)

select count(distinct xmin::text), bool_and(age(xmin) > 0), age('2'::xid) from doc

select id from doc order by xmin::text::bigint desc, id

select bool_and(xmin::text::bigint < txid_snapshot_xmin(txid_current_snapshot())), bool_and(txid_status(xmin::text::bigint) = 'committed') from doc

with u as (update doc set v = 1 where id = 1 returning id, xmin) insert into seen table u

select id, x = doc.xmin, x = seen.xmin, x <> doc.xmin, x = 7 from doc join seen using (id)

update doc set v = 2 from seen where doc.id = seen.id and doc.xmin = x

update doc set v = 3 from seen where doc.id = seen.id and doc.xmin = x

begin; update doc set v = 4 where id = 2 returning xmin = pg_current_xact_id()::xid, age(xmin);
update doc set id = 4 where id = 3 returning xmin = pg_current_xact_id()::xid;
insert into doc values (5, 0) returning xmin = pg_current_xact_id()::xid;
select id, xmin = pg_current_xact_id()::xid from doc order by id;
delete from doc where id = 1 returning xmin = pg_current_xact_id()::xid, xmax = pg_current_xact_id()::xid; rollback

truncate seen; insert into seen select id, xmin from doc

select id from doc order by id for update

select count(*) from doc join seen using (id) where doc.xmin = x

insert into doc values (1, 9), (2, 9) on conflict (id) do update set v = 9 where doc.xmin = (select x from seen where id = 1)
returning id, xmin = pg_current_xact_id()::xid

merge into doc using seen on doc.id = seen.id and doc.xmin = x when matched then update set v = 10

select id, v, (select doc.xmin = x from seen where seen.id = doc.id) from doc order by id

select doc.xmin from seen left join doc on false

create view versioned as select id, xmin as version from doc; update versioned set id = 7 where id = 3 and version = (select xmin from doc where id = 3)

select pg_get_viewdef('versioned')

create table loaded as select generate_series(1, 2000) n

select count(distinct xmin::text), count(distinct ctid) from loaded

delete from loaded where ctid not in (select min(ctid) from loaded group by n % 3); select n from loaded order by ctid

create table log (k int, n int) partition by list (k); create table log1 partition of log for values in (1);
create table log2 partition of log default; insert into log select n % 2, n from generate_series(1, 10) n

select count(distinct ctid), count(distinct xmin::text) from log1

delete from log1 where ctid in (select ctid from log1 order by n limit 2); select n from log order by n

select l, l.*, ctid is null, xmin = (select xmin from log where n = 2), tableoid::regclass, to_json(l) from log1 l order by n

create view log_places as select ctid as place, n from log1; select pg_get_viewdef('log_places')
