-- pg_get_functiondef has the attributes of PostgreSQL's own functions.
select pg_get_functiondef('lower(text)'::regprocedure)

select pg_get_functiondef(oid) from pg_proc
where proname in ('int4eq', 'random', 'nextval', 'row_number', 'generate_series', 'pg_get_keywords', 'to_tsvector', 'ts_stat') order by oid

select pg_get_functiondef('sum(int)'::regprocedure)

create aggregate total(int) (sfunc = int4pl, stype = int)

select pg_get_functiondef('total'::regproc)
