-- ADD NOT NULL, also NOT VALID.
create table t (id int, a int, "B" int, c int); create index on t (a); insert into t values (1, null, 1, 1), (2, 5, 2, null);
create view nn as select conname, convalidated, pg_get_constraintdef(oid) from pg_constraint where conrelid = 't'::regclass order by 1

alter table t add constraint a_set not null a

alter table t add constraint a_set not null a not valid, add not null "B", add not null c no inherit not valid; table nn

select attname, attnotnull from pg_attribute where attrelid = 't'::regclass and attnum > 0 order by attnum

select id from t where a is null; select id from t order by a nulls first; select count(a), min(a), max(a) from t

insert into t values (3, null, 3, 3)

update t set id = 7 where a is null

alter table t validate constraint a_set

alter table t alter a set not null

alter table t add not null a

alter table t add constraint other not null a not valid

alter table t add not null a not valid, add not null "B" not valid; table nn

alter table t add primary key (a)

alter table t alter a add generated always as identity

alter table t alter a type bigint; table nn

create table parent (a bigint not null); alter table t inherit parent

create table copied (like t); select convalidated from pg_constraint where conrelid = 'copied'::regclass

update t set a = 1 where a is null; alter table t validate constraint a_set; alter table t drop constraint t_c_not_null; table nn

alter table t add not null nosuch

create function code(sql text) returns text language plpgsql as $$ begin execute sql; return null; exception when others then return sqlstate; end $$;
select code('alter table t add not null 1'), code('alter table t add not null'), code('alter table t add not null true')
