-- A function in SQL returns void if it is one expression of that type, and NULL otherwise.
create function told() returns void language sql as $$ select pg_advisory_unlock_all() $$;

create function other() returns void language sql as $$ select 1 $$;

create function never() returns void language sql as $$ select pg_advisory_unlock_all() where false $$

select told(), other(), never(), told() is null

select * from told()

-- As a string, void is empty.
select pg_sleep(0)::text, pg_sleep(0)::varchar(3), pg_sleep(0)::char(2), pg_sleep(0)::name, told()::text = '', other()::text is null

create table said (v text); insert into said select pg_sleep(0); select v, length(v) from said

select pg_sleep(0)::int

select length(pg_sleep(0))
