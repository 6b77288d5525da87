-- Uses of a type, one statement on each line. $T is the type; $A, $B and $C are its literals, and it refuses $X.
-- The table base (id, v) holds A, B, C, A and NULL. Rows without ORDER BY are compared as a set.

-- default
create table t (id int, v $T default $A, w $T default $B::$T, x $T)
insert into t (id) values (1) returning *
insert into t values (2, default, $C, $C), (3, $B, default, default) returning *
update t set v = default, (w, x) = ($A, $B) where id = 3 returning *
update t set (v, w) = (select v, v from base where id = 3) returning *
insert into t select 4, $A, $B, $C returning *
select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 't'::regclass
select format_type(atttypid, atttypmod), attndims, attlen, attcollation from pg_attribute where attrelid = 't'::regclass and attname = 'v'
select data_type, udt_name, domain_name, character_maximum_length, numeric_precision, datetime_precision, is_nullable from information_schema.columns where table_schema = current_schema and column_name = 'v'

-- primary key
create table t (v $T primary key, n int)
insert into t values ($A, 1), ($C, 3)
insert into t values ($B, 2)
insert into t values ($A, 4)
select n from t where v = $A::$T
select n from t where v = $B
select n from t where v > $B::$T
select n from t where v in ($A::$T, $C::$T)
select n from t order by v desc
update t set v = $B where n = 1
delete from t where v = $C::$T returning *

-- unique
create table t (id int, v $T, unique nulls not distinct (v, id), unique (v) deferrable)
insert into t select * from base where id in (1, 3, 5)
insert into t select * from base where id = 2
insert into t select * from base where id = 4
create unique index on base (v)

-- foreign key
create table p (v $T primary key)
create table c (id int, v $T default $C references p on update cascade on delete set default)
insert into p values ($A), ($C)
insert into c values (1, $A)
insert into c values (2, $B)
update p set v = $B where v::text = $A::$T::text
select * from c
delete from p where v::text <> $C::$T::text
select * from c
delete from p

-- check
create table t (v $T check (v <> $C::$T), w $T check (w is null or w::text <> $C::$T::text))
insert into t values ($A, $A)
insert into t values ($C, $A)
insert into t values ($A, $C)
alter table t add check (v in ($A::$T, $B::$T))
alter table t add check (v is distinct from w)
alter table t alter v set not null

-- generated
create table t (v $T, g $T generated always as (coalesce(v, $B)) stored, n bool generated always as (v is null) stored)
insert into t select v from base returning *
update t set v = $C returning *
alter table t add h $T generated always as ($A) stored
alter table t add e bool generated always as (v = g) stored
select * from t

-- expression index
create table t as select * from base where id in (1, 3)
create unique index on t ((coalesce(v, $C)))
create index on t ((array[v]))
create index on t ((v::text))
create index on t ((case when id > 1 then v else $B end) desc)
create index on t ((v = $A::$T), (greatest(v, $B)), (nullif(v, $B::$T)))
insert into t values (2, $B)
insert into t values (4, $A)
select id from t where coalesce(v, $C) = $A::$T
select id from t where array[v] = array[$A::$T]

-- partial index
create table t (id int, v $T)
create unique index on t (id) include (v) where v <> $C::$T
create index on t (v desc nulls last) where v is not null
insert into t select 1, v from base where id in (1, 3, 5)
insert into t values (1, $B)
select * from t where id = 1 and v <> $C::$T
select * from t where v is not null and v <= $A::$T

-- other indexes
create table t as select id, v, array[v] a from base
create index on t using gin (v)
create index on t using gin (a)
create index on t using gist (v)
create index on t using hash (v)
create index on t using brin (v)
insert into t values (6, $B, array[$B::$T])
select id from t where v = $B::$T
select id from t where v @> $A::$T
select id from t where v && $A::$T
select id from t where a @> array[$A::$T]
select id from t where a && array[$B::$T, $C::$T]

-- exclusion
create table t (v $T, exclude (v with =))
insert into t values ($A), ($C)
insert into t values ($B)
insert into t values ($A) on conflict do nothing

-- list partitions
create table t (id int, v $T) partition by list (v)
create table a partition of t for values in ($A, null)
create table z partition of t default
create table c partition of t for values in ($C)
insert into t select * from base
select tableoid::regclass, * from t
update t set v = $C where id = 1 returning tableoid::regclass
select id from t where v = $C::$T
insert into a values (9, $C)
select pg_get_expr(relpartbound, oid) from pg_class where oid in ('a'::regclass, 'c'::regclass)
create table b partition of t for values in ($B)

-- range partitions
create table t (id int, v $T) partition by range (v)
create table lo partition of t for values from (minvalue) to ($A)
create table hi partition of t for values from ($A) to (maxvalue)
insert into t select * from base where id < 5
select tableoid::regclass, * from t
select id from t where v >= $B::$T
alter table t detach partition hi
alter table t attach partition hi for values from ($A) to (maxvalue)

-- hash partitions
create table t (id int, v $T) partition by hash (v)
create table h0 partition of t for values with (modulus 2, remainder 0)
create table h1 partition of t for values with (modulus 2, remainder 1)
insert into t select * from base
select id from t where v = $A::$T
select tableoid::regclass, id from t where '$T' !~ 'mood|enum|nested'

-- on conflict
create table t (v $T unique, w $T, n int default 0)
insert into t values ($A, $A), ($C, $C)
insert into t values ($B, $B) on conflict (v) do update set w = excluded.v, n = t.n + 1 returning *
insert into t values ($A, $C) on conflict (v) do update set w = $B where t.w is distinct from excluded.w returning *
insert into t select v, v from base where id < 5 on conflict do nothing

-- merge
create table t as select * from base where id in (1, 3)
merge into t using base b on t.id = b.id when matched and b.id = 1 then update set v = $B when matched then delete when not matched then insert values (b.id, coalesce(b.v, $C))
select * from t
merge into t using (values ($C::$T)) s (v) on t.v = s.v when matched then update set id = 0, v = s.v when not matched then insert values (9, $A)
select * from t

-- alter type
create table t as select * from base
alter table t alter v type text
select * from t
alter table t alter v type $T
alter table t alter v type $T using v::$T
select * from t
alter table t alter v type $T using $B
alter table t alter v type $T[] using array[v]
select * from t

-- add column
create table t as select id from base
alter table t add v $T default $A, add w $T not null default $B::$T
alter table t add x $T
alter table t alter v set default $C
insert into t (id) values (6)
select * from t
alter table t drop v

-- view
create view w as select id, v, $B::$T b, coalesce(v, $C) c, array[v] a from base
select * from w
create table t (id int, v $T)
create view u as select * from t where v <> $C::$T with check option
alter view u alter v set default $B
insert into u values (1, $A), (2, default) returning *
update u set v = $C

-- materialized view
create materialized view m as select id, v, $B::$T b from base
create unique index on m (id)
refresh materialized view m
refresh materialized view concurrently m
select * from m

-- policy
create table t as select * from base
alter table t enable row level security
create policy p on t using (v = $A::$T) with check (v is distinct from $C::$T)
grant all on t to reader
set role reader
select * from t
insert into t values (7, $B)
insert into t values (8, $C)
reset role

-- trigger
create table t as select * from base
create table log (o $T, n $T, r text)
create function f() returns trigger language plpgsql as $$ begin insert into log values (old.v, new.v, new::text); new.v := $C; return new; end $$
create trigger a before insert on t for each row execute function f()
create trigger b before update on t for each row when (old.v is distinct from new.v) execute function f()
create trigger c after update on t for each row when (old.* is distinct from new.*) execute function f()
insert into t values (6, $A) returning *
update t set v = $B where id < 5 returning *
select * from log

-- sql function
create function f(x $T, y $T default $B) returns $T language sql as $$ select coalesce(x, y) $$
create function s(x $T) returns setof $T language sql stable as $$ select v from base union all select x $$
create function r(x $T) returns table (n int, v $T) begin atomic select 1, x; end
create function w() returns $T language sql as 'select (v).* from base where id = 1'
select w()
create function l() returns $T return $C
create function va(variadic x $T[]) returns int language sql as 'select cardinality(x)'
select f(v), f($A), f(y => $C, x => v), l() from base
select * from s($A)
select s($A)
select * from r($B)
select va(v, $A) from base
select pg_get_function_arguments('f'::regproc), pg_get_function_result('s'::regproc)

-- plpgsql function
create function f(x $T) returns $T language plpgsql as $$ declare y $T := $B; z base.v%type := x; begin if x is not null then y := z; end if; return y; end $$
create function s() returns setof $T language plpgsql as $$ declare r record; y $T := $C; begin for r in select * from base where id < 5 loop return next r.v; end loop; return next y; end $$
create function q() returns table (n int, x $T) language plpgsql as $$ begin return query select * from base; execute 'select 1, $1' into n, x using $A::$T; return next; end $$
create function e(a $T[]) returns text language plpgsql as $$ declare y $T := $A; o text := ''; begin foreach y in array a loop o := concat(o, y); end loop; a[1] := $C; return o || a::text; end $$
create function i() returns text language plpgsql as $$ declare y $T := $A; r base; begin select * into r from base where id = 2; y := r.v; r.v := $C::text; return format('%s %s', y, r); end $$
create procedure p(inout x $T) language plpgsql as $$ begin x := $C; end $$
select f(v), f($A) from base
select * from s()
select * from q()
select e(array_agg(v order by id)) from base where id < 3
select i()
call p($A)

-- polymorphic function
create function e(x anyelement) returns anyelement language plpgsql as $$ declare y x%type := x; begin return y; end $$
create function a(x anyelement) returns anyarray language sql as 'select array[x]'
create function c(x anycompatible, y anycompatible) returns anycompatible language sql as 'select coalesce(x, y)'
select e(v), pg_typeof(e(v)) from base
select a(v), pg_typeof(a(v)) from base
select c(v, $B), pg_typeof(c(v, $B)) from base

-- parameter
create table t (id int, v $T)
insert into t values (1, $1) returning *
select $1::$T, pg_typeof($1)
select id from base where v = $1
select id from base where v in ($1, $B)
select coalesce(v, $1) from base
update t set v = $1 returning *
prepare p ($T) as select $1, pg_typeof($1)
execute p ($B)
deallocate p

-- grouping
select min(id), count(*) from base group by v
select count(distinct v), count(v) from base
select count(*) from (select distinct v from base) d
select distinct on (v) id from base order by v, id
select min(id), grouping(v) from base group by rollup (v)
select min(id) from base group by row(v, 1), array[v]
select row(v, 1) is null from base group by row(v, 1)
select id from base order by v desc nulls last, id

-- window
select id, rank() over (order by v), count(*) over (partition by v) from base
select id, lag(v) over w, first_value(v) over w, nth_value(v, 2) over w from base window w as (order by id)
select id, lead(v, 1, $B) over (order by id) from base
select id, count(*) over (order by v groups 1 preceding exclude ties) from base

-- join
select a.id, b.id from base a join base b on a.v = b.v
select a.id, b.id from base a join base b on a.v < b.v
select a.id, b.id, pg_typeof(v) from base a full join base b using (v)
select a.id, b.id from base a join base b on a.v is not distinct from b.v
select a.id, b.v from base a left join base b on a.id = b.id + 3
select a.id, b.id from base a join base b on (a.v, 1) = (b.v, 1)

-- in and any
select id from base where v in ($A, $C)
select id from base where v not in ($B::$T, $C::$T)
select id from base where v = any (array[$B::$T, $C::$T])
select id from base where v = any (array[$B, $C]::$T[])
select id from base where v in (select v from base where id = 2)
select id, v <> all (select v from base where id in (2, 3)) from base
select id from base where (v, 1) in (select v, 1 from base where id = 2)
select id from base where v between $B::$T and $A::$T
select id, v is null, v is not null, v is distinct from $A from base

-- set operation
select count(*) from (select v from base union select v from base) u
select v, pg_typeof(v) from (select v from base union all select $B) u
select count(*) from (select v from base intersect all select $B::$T) u
select count(*) from (select v from base except select $B) u
select v, pg_typeof(v) from (values ($A::$T), ($B), (null)) u (v)
with recursive r (n, v) as (select 1, v from base where id = 1 union select n + 1, b.v from r join base b on b.id = n + 1) select * from r

-- conditional
select case when id = 1 then $B else v end, pg_typeof(case when id = 1 then $B else v end) from base
select id, case v when $B then 1 when $C then 2 end from base
select coalesce(v, $B), pg_typeof(coalesce(v, $B)), pg_typeof(coalesce(v, v)) from base
select greatest(v, $C), least($C, v), pg_typeof(greatest(v, v)) from base
select nullif(v, $B), pg_typeof(nullif(v, $B)) from base

-- aggregate
select min(v), max(v), pg_typeof(min(v)) from base where id in (1, 3, 5)
select array_agg(v order by id), pg_typeof(array_agg(v)) from base
select array_agg(distinct v) from base where id <> 2
select string_agg(v, ',' order by id) from base
select sum(v), pg_typeof(sum(v)) from base
select mode() within group (order by v), percentile_disc(0.9) within group (order by v) from base where id <> 2
select jsonb_agg(v order by id), json_object_agg(id, v order by id) from base

-- array
select array[v, $B], pg_typeof(array[v, $B]) from base where id < 5
select array(select v from base where id = 1), (array[v])[1], (array[v, v])[2:] from base
select unnest(array[v, v]) from base
select * from unnest(array[$A::$T, $C::$T]) with ordinality
select array[v] || v, array[v] || array[v] from base where id < 5
select array_position(array[$A::$T, $C::$T], v), array_remove(array[$A::$T, $C::$T], v) from base
select array_to_string(array[v, v], ';', '-'), array[v]::text[], array[v::text]::$T[] from base
select array_fill(v, array[2]), array_append(null, v) from base

-- part of a value
create table t as select * from base where id < 4
select v[1], pg_typeof(v[1]) from t
select (v).* from t
update t set v[1] = v[2] returning *
update t set v.n = 5 returning *
update t set v[1].n = 5 returning *
insert into t (v.n) values (-1) returning *

-- operator
select v || v, pg_typeof(v || v) from base
select v || 'x'::text from base
select v + v, pg_typeof(v + v) from base
select length(v) from base
select lower(v) from base
select id from base where v like 'a%'
select id from base where v
select v collate "C" from base
select id from base order by id limit (select v from base where id = 1)

-- json
select to_jsonb(v), to_json(v), row_to_json(base), jsonb_build_object('v', v), json_build_array(v) from base
select r.* from base b, jsonb_populate_record(null::base, to_jsonb(b)) r
select r.* from base b, json_to_record(to_json(b)) r (id int, v $T)
select * from jsonb_populate_recordset(null::base, jsonb_build_array(jsonb_build_object('v', $A::text), '{}'::jsonb))
select json_object_agg(v, id order by id) from base where id < 4

-- text
select format('%s %L', v, v), concat(v, 1), concat_ws(',', v, v), quote_nullable(v), v::text, v::varchar(2) from base
select v::text::$T, base::text::base, row(v, 1), row(id, v)::base, row(1, $B)::base from base
select hstore(base) from base
select (populate_record(null::base, hstore('v', $A))).v
select null::$T

-- wrapped
create domain d as $T default $B check (value::text <> $C::$T::text)
create type c as (v $T, d d)
create table t (d d, c c, a d[])
insert into t values ($A, ($B, $A), array[$A::d]), (default, row($C, $B), array[$B]::d[]) returning *
insert into t (d) values ($C)
update t set c.d = $C
update t set c.v = $A, a[2] = $B returning *
select d::$T, (c).v::d, a::$T[] from t
select count(*) from t a join base b on a.d::$T = b.v
alter domain d add check (value is null)

-- range over it
create type r as range (subtype = $T)
select r(v, null), r(v, v, '[]') @> v, lower(r(v, null)) from base where id < 5
select id from base order by r(v, null), id

-- copied table
create table a as select id, v, $B::$T b, coalesce(v, $C) c from base
create table s (id int, v $T default $B not null)
create table l (like s including all)
create table h () inherits (s)
insert into l (id) values (1) returning *
insert into h (id) values (1)
select * from s
select * from a
select attrelid::regclass, attname, format_type(atttypid, atttypmod) from pg_attribute where attrelid in ('a'::regclass, 'l'::regclass, 'h'::regclass) and attnum > 0

-- refused value
create table t as select * from base where id = 1
select $X::$T
select $X::text::$T
select array[$X]::$T[]
select row(1, $X)::base
select * from jsonb_populate_record(null::base, jsonb_build_object('v', $X::text))
select * from json_to_record(json_build_object('v', $X::text)) r (v $T)
select populate_record(null::base, hstore('v', $X::text))
insert into t values (2, $X)
insert into t select 2, $X
update t set v = coalesce(nullif(null, ''), $X)::text::$T
update t set v = case when id = 1 then $X else v end
merge into t using base b on false when not matched then insert values (3, $X)
alter table t alter v type $T using $X
alter table t add w $T default $X
select * from t

-- refused value in a function
create function a(x $T) returns int language sql as 'select 1'
create function r() returns $T language plpgsql as $$ begin return $X::text; end $$
create function v() returns text language plpgsql as $$ declare x $T := $A; begin x := $X; return x; end $$
create function i() returns text language plpgsql as $$ declare x base; begin select 1, $X into x; return x; end $$
create function e() returns text language plpgsql as $$ declare x $T[]; begin x[1] := $X; return x; end $$
create function g() returns trigger language plpgsql as $$ begin new.v := $X; return new; end $$
create table t (v $T)
create trigger g before insert on t for each row execute function g()
select a($X)
select r()
select v()
select i()
select e()
insert into t values ($A) returning *

-- renamed
create domain d as $T
create table t (id int, v d default $A check (v::text <> ''), a d[] default array[$C::d], w $T)
create index on t ((v::$T)) where w is null
create view w as select v, a[1], $B::d b from t
alter domain d rename to e
alter table t rename v to x
insert into t (id) values (1)
select * from w
drop domain e
drop domain e cascade
select * from t

-- cursor and lateral
select b.id, l.v from base b, lateral (select b.v offset 0) l
select (select v from base i where i.id = o.id), exists (select from base i where i.v::text = o.v::text) from base o
with c as materialized (select * from base) select c from c
create table t as select * from base
with d as (delete from t where id < 3 returning *) insert into t select id + 10, v from d returning t
begin; declare c scroll cursor for select v from base order by id; fetch last from c; fetch backward 2 from c; commit
rollback
