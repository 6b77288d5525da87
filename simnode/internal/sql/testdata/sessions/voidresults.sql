-- A function in SQL returns void if it is one expression of that type, and NULL otherwise.
create function told() returns void language sql as $$ select pg_advisory_unlock_all() $$;

create function other() returns void language sql as $$ select 1 $$;

create function never() returns void language sql as $$ select pg_advisory_unlock_all() where false $$

select told(), other(), never(), told() is null

select * from told()
