-- Every place that gives a column a collation checks it, and the column then sorts by it.
create table t (v text, n int); insert into t values ('b', 1), ('A', 2), ('a', 3), ('B', 4); create index on t (v)

alter table t alter v type text collate "nonsense"

alter table t alter v type text collate public."C"

alter table t alter v type text collate nowhere."C"

alter table t alter n type bigint collate "C"

alter table t add w text collate "nonsense"

alter table t add w serial collate "C"

create table u (v text collate "nonsense")

create table u (v text collate "c")

create index on t (v collate "nonsense")

select v collate "nonsense" from t

select v collate public."C" from t

select v from t order by v collate "nonsense"

do $$ declare v text collate "nonsense" := 'a'; begin perform v; end $$

alter table t alter v type text collate "C"; select array_agg(v order by v), min(v), max(v) from t

select v from t where v > 'a' order by v

alter table t alter v type text collate "default"; select array_agg(v order by v), min(v), max(v) from t

alter table t alter v type varchar(3) collate pg_catalog."POSIX"; select array_agg(v order by v) from t

alter table t alter v type text; select array_agg(v order by v) from t

select v from t where v > 'a' order by v

alter table t alter v type text collate "en_US"; select array_agg(v order by v), min(v), max(v) from t

select v from t where v > 'a' order by v

alter table t alter v type text collate "en_US.utf8"; select v from t order by v

create table u (v text collate "en_US.utf8" primary key); insert into u select v from t; select v from u order by v

create index on t (v collate "en_US"); select v from t where v < 'b' order by v

create table e (v text, exclude (v collate "nonsense" with =))

insert into u values ('a') on conflict (v collate "nonsense") do nothing

create view w as select v collate "nonsense" from t

-- A partition or an heir has the collations of its parent.
create table whole (v text) partition by list (v); create table piece (v text collate "C"); create table elder (v text collate "C")

alter table whole attach partition piece for values in ('a')

alter table piece alter v type text; alter table whole attach partition piece for values in ('a')

create table heir (v text) inherits (elder)

create table heir (v text collate "C") inherits (elder); create table second () inherits (elder)

alter table elder alter v type text; insert into heir values ('B'), ('a'); select v from heir order by v
