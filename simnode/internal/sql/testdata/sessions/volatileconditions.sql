-- A volatile condition moves into a subquery, below its sort. So LIMIT doesn't limit its calls.
create table jobs (id int, due int); insert into jobs select g, -g from generate_series(1, 5) g; create sequence calls;
create view held as select count(*) from pg_locks where locktype = 'advisory' and pid = pg_backend_pid();
create view by_due as select id from jobs order by due

begin; select id from (select id from jobs order by due) j where pg_try_advisory_xact_lock(id) limit 1; table held; rollback

begin; with j as (select id from jobs order by due) select id from j where pg_try_advisory_xact_lock(id) limit 1; table held; rollback

begin; select id from by_due where id < 4 and pg_try_advisory_xact_lock(id) limit 1; table held; rollback

begin; select id from (select id from jobs order by due for update) j where pg_try_advisory_xact_lock(id) limit 1; table held; rollback

begin; select id from (select id, sum(due) s from jobs group by id order by s) j where pg_try_advisory_xact_lock(id) limit 1; table held; rollback

select setval('calls', 1); select id from by_due where nextval('calls') > 0 limit 1; select currval('calls')

select setval('calls', 1); select count(*) from (select id % 2 k from jobs group by 1) j where nextval('calls') > k; select currval('calls')

select setval('calls', 1); select count(*) from (select id from jobs union select id from jobs) j where nextval('calls') > -id; select currval('calls')

-- It stays outside in these cases.
begin; select id from (select id from jobs order by due limit 4) j where pg_try_advisory_xact_lock(id) limit 1; table held; rollback

begin; select id from (select id from jobs order by due offset 0) j where pg_try_advisory_xact_lock(id) limit 1; table held; rollback

begin; with j as materialized (select id from jobs order by due) select id from j where pg_try_advisory_xact_lock(id) limit 1; table held; rollback

begin; select id from (select distinct id from jobs order by id) j where pg_try_advisory_xact_lock(id) limit 1; table held; rollback

begin; select id from (select id, rank() over (partition by id) from jobs order by due) j where pg_try_advisory_xact_lock(id) limit 1; table held; rollback

begin; select id from (select id, generate_series(1, 2) from jobs order by due) j where pg_try_advisory_xact_lock(id) limit 1; table held; rollback

-- Through an index there is no sort, so LIMIT limits the calls again.
create table queue (id int primary key, due int); create index on queue (due); insert into queue select g, -g from generate_series(1, 1000) g; analyze queue

begin; select id from (select id from queue order by due) j where pg_try_advisory_xact_lock(id) limit 1; table held; rollback

begin; select id from (select id from queue order by due desc) j where pg_try_advisory_xact_lock(id) limit 2; table held; rollback
