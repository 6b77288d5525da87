-- Forms that migrations of applications use.
create table t (n int); create table log (n int); insert into t values (1), (2)

create function note() returns trigger language plpgsql as $$ declare n int := 5; begin execute format('insert into %I select n * $1 from gone union all select n from come', tg_argv[0]) using 10, 'unused'; for n in execute 'select -n from come' loop insert into log values (n); end loop; return null; end $$

create trigger note after update on t referencing old table gone new table come execute function note('log'); update t set n = n + 2; table log order by 1

create function t(least_n int, most int default 9) returns setof t language sql as 'select * from t where n between $1 and $2'; select * from t('4')

select log('(1)')

select uuid_in(md5('a')::cstring), textin(int4out(7)), int8in('12') + 1, date_out('2020-02-03')::text

select boolin('perhaps')

set client_min_messages = debug; set client_min_messages = info; show client_min_messages; drop table if exists nothing; reset client_min_messages

alter table nowhere.t add a int

alter table nowhere.t rename to u

create function columns_of(oid) returns text language plpgsql as $$ begin return (select string_agg(attname, ' ' order by attnum) from pg_attribute where attrelid = $1 and attnum > 0); end $$

begin; select columns_of('t'::regclass), columns_of(null); savepoint s; alter table t add a int; select columns_of('t'::regclass); rollback to s; alter table t add b int; select columns_of('t'::regclass); commit

-- A parameter without a value.
select abs($1 + 1)

explain analyze select $1 + 1

begin; declare c cursor for select $1 + 1; fetch c

rollback; do $$ begin execute 'select $1 + $2' using 1; end $$

-- Prepared statements in functions, as pgTAP runs them.
create function run(q text) returns setof int language plpgsql as $$ declare n int; begin for n in execute q loop return next n; end loop; end $$; prepare above(int) as select n from t where n > $1 order by 1

do $$ begin prepare more as insert into t values (8); execute 'execute more'; deallocate more; end $$; select run('execute above(1 + 2)')

do $$ begin execute 'execute more'; end $$

select run('execute above')
