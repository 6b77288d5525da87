-- A key WITHOUT OVERLAPS.
create table b (room int, during daterange, primary key (room, during without overlaps))

create extension btree_gist;
create table b (room int, during daterange, who text, free datemultirange, twice int generated always as (room * 2),
primary key (room, during WITHOUT OVERLAPS) include (who), constraint "One" unique (who, free without overlaps))

insert into b values (1, '[2020-01-01,2020-02-01)'), (1, '[2020-02-01,2020-03-01)'), (2, '[2020-01-01,2020-02-01)')

insert into b values (1, '[2020-01-31,2020-02-01)')

insert into b values (1, null)

insert into b values (3, 'empty')

update b set who = 'a', free = '{}'

update b set who = 'a', free = '{[2020-01-01,)}'

update b set during = 'empty' where room = 2

insert into b values (2, '[2020-01-05,)') on conflict do nothing

insert into b values (2, '[2020-01-05,)') on conflict on constraint b_pkey do nothing

insert into b values (2, '[2020-01-05,)') on conflict (room, during) do nothing

insert into b values (2, '[2020-01-05,)') on conflict on constraint b_pkey do update set who = 'x'

select room, who from b group by room, during order by room, during

select conname, contype, conperiod, conkey, pg_get_constraintdef(oid) from pg_constraint where conrelid = 'b'::regclass order by 1

select indisunique, indisprimary, indisexclusion, pg_get_indexdef(indexrelid) from pg_index where indrelid = 'b'::regclass order by 4

select constraint_name, constraint_type from information_schema.table_constraints where table_name = 'b' and constraint_type <> 'CHECK' order by 1

alter table b add primary key (who)

alter table b alter room drop not null

create table c (like b including indexes); select conname, pg_get_constraintdef(oid) from pg_constraint where conrelid = 'c'::regclass and conperiod order by 1

create table d (a int, p int4range); insert into d values (1, '[1,5)'), (1, '[4,6)')

alter table d add unique (a, p without overlaps)

delete from d where lower(p) = 4; alter table d add unique (a, p without overlaps); alter table d drop constraint d_a_p_key

alter table d add unique (p without overlaps)

create function code(sql text) returns text language plpgsql as $$ begin execute sql; return null; exception when others then return sqlstate; end $$;
select code('alter table d add unique (p, a without overlaps)'), code('alter table d add unique (a without overlaps, p)'), code('alter table d add unique (a) include (p without overlaps)'), code('create unique index on d (a, p without overlaps)')

create table e (a int, p int4range, x int, primary key (a, p without overlaps), constraint k unique (x, p without overlaps)); insert into e values (1, '[1,5)', 1);
set client_min_messages = error; create publication e for table e

update e set x = 2; select pg_get_replica_identity_index('e')

alter table e alter x set not null, replica identity using index k; update e set x = 3; select pg_get_replica_identity_index('e')

create view v as select x from e group by a, p

select conname from pg_depend join pg_constraint k on k.oid = refobjid where classid = 'pg_rewrite'::regclass and refclassid = 'pg_constraint'::regclass
