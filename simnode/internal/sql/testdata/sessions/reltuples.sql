-- ANALYZE and VACUUM count rows.
create table t as select generate_series(1, 3) n; create table p (n int) partition by list (n); create table p1 partition of p for values in (1); create table p2 partition of p default; insert into p table t

analyze p; select relname, reltuples from pg_class where relnamespace = 'public'::regnamespace order by 1

vacuum t

insert into t values (4); select relname, reltuples from pg_class where relnamespace = 'public'::regnamespace order by 1

begin; analyze; rollback; select relname, reltuples from pg_class where relnamespace = 'public'::regnamespace order by 1

begin isolation level repeatable read; delete from t; analyze t; commit; select relname, reltuples from pg_class where relnamespace = 'public'::regnamespace order by 1

begin; create table u as select 1 n; analyze u; select relname, reltuples from pg_class where relnamespace = 'public'::regnamespace order by 1; drop table u, p; commit
