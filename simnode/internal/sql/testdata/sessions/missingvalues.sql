-- pg_attribute.atthasmissing is set if PostgreSQL adds a column without rewriting the table, and a rewrite clears it.
create view missing as select attrelid::regclass || '.' || attname as name from pg_attribute
  where atthasmissing and attrelid::regclass::text not like '%.%' order by attrelid::regclass::text collate "C", attnum;
create domain plain as int default 7; create domain checked as int check (value > 0); create domain above as checked; create domain short as varchar(30);
create function inlined() returns int language sql volatile as 'select 1'; create function opaque() returns int language plpgsql as 'begin return 1; end';
create table t (id int primary key, made int default 1); insert into t values (1)

alter table t add c int default 5; table missing

alter table t add none int, add nothing int default null, add computed int default nullif(1, 1), add at timestamptz not null default now(),
  add d plain, add list checked[] default '{1}', add f int default inlined(); create index on t (c); table missing

alter table t alter c drop default, alter none set default 1, drop at; alter table t rename c to e; truncate t; analyze t; reindex table t; table missing

create table copied (like t including all); create table selected as table t; create table heir () inherits (t); table missing

drop table heir; alter table t add r float8 default random(); table missing

alter table t add a1 int default 1, add o int default opaque(); table missing

alter table t add a2 int default 1; alter table t add s serial; table missing

alter table t add a3 int default 1; alter table t add i int generated always as identity; table missing

alter table t add a4 int default 1; alter table t add g int generated always as (id + 1) stored; table missing

alter table t add a5 int default 1; alter table t add x above default 1; table missing

alter table t add a6 int default 1; alter table t add y checked; table missing

alter table t add a7 int default 1; alter table t set logged; table missing; alter table t set unlogged; table missing

alter table t add a8 int default 1

vacuum t

table missing

vacuum full t

table missing; analyze t; alter table t add a9 int default 1; table missing

cluster t using t_pkey

table missing

-- The default is computed even if the table is empty.
alter table t add wrong int default 1 / 0

alter table t add wrong varchar(2) default 'abc'

-- A change of type rewrites the table unless the values keep their bytes.
create function keeps(old text, new text) returns boolean language plpgsql as $$ declare kept boolean; begin
  execute format('create table retyped (v %s); alter table retyped add m int default 1; alter table retyped alter v type %s', old, new);
  select atthasmissing into kept from pg_attribute where attrelid = 'retyped'::regclass and attname = 'm';
  drop table retyped; return kept;
end $$

select old, new, keeps(old, new) from (values ('int', 'int'), ('int', 'bigint'), ('int', 'text'), ('int', 'oid'), ('int', 'plain'), ('int', 'checked'),
  ('checked', 'int'), ('checked', 'checked'), ('int', 'int using v'), ('int', 'int using v + 0'), ('int', 'int using 1'), ('int', 'int using m'),
  ('varchar(5)', 'varchar(9)'), ('varchar(9)', 'varchar(5)'), ('varchar(5)', 'text'), ('varchar(5)', 'varchar'), ('text', 'varchar'), ('text', 'varchar(5)'),
  ('varchar(5)', 'text using v::text'), ('varchar(5)', 'varchar(9) using v::varchar(9)'), ('text', 'text collate "C"'), ('text', 'short'), ('varchar(5)', 'short'),
  ('short', 'text'), ('char(5)', 'char(9)'), ('char(5)', 'char(5)'), ('char(5)', 'text'), ('varbit(2)', 'varbit(3)'), ('cidr', 'inet'), ('json', 'jsonb'),
  ('numeric(5,2)', 'numeric(9,2)'), ('numeric(5,2)', 'numeric(9,3)'), ('numeric(9,2)', 'numeric(5,2)'), ('numeric(5,2)', 'numeric'), ('numeric', 'numeric(5,2)'),
  ('timestamp(3)', 'timestamp(4)'), ('timestamp', 'timestamp(6)'), ('timestamptz', 'timestamptz(3)'), ('time(2)', 'time(1)'), ('timetz(1)', 'timetz(2)'),
  ('timestamp', 'timestamptz'), ('timestamptz', 'timestamp'), ('timestamp(3)', 'timestamptz(3)'), ('date', 'timestamp'),
  ('interval(2)', 'interval(3)'), ('interval', 'interval(3)'), ('interval', 'interval(6)'), ('interval day', 'interval hour'), ('interval hour', 'interval day'),
  ('varchar(5)[]', 'varchar(9)[]'), ('varchar(5)[]', 'varchar[]'), ('varchar[]', 'text[]')) v (old, new)

set timezone = 'Europe/Berlin'; select keeps('timestamp', 'timestamptz'); set timezone = 'Etc/UTC'; select keeps('timestamp', 'timestamptz')

-- Only the tables that have rows have the flag.
create table split (k int) partition by list (k); create table one partition of split for values in (1);
create table rest partition of split default partition by list (k); create table two partition of rest for values in (2);
alter table split add c int default 5; create table three partition of rest for values in (3); create index on split (c); table missing

create table four (k int, c int); alter table split add d text default 'd'; alter table four add d text default 'd';
alter table split attach partition four for values in (4); alter table split detach partition one; alter table split rename d to e; table missing

alter table split alter c type bigint; table missing

alter table split add f int default 1

vacuum full two

table missing; drop table split, one

create table base (id int); create table heir () inherits (base); create table merged (c int) inherits (base); alter table base add c int default 5; table missing

alter table base add r float8 default random(); table missing

begin; create unlogged table probe as select * from base where false; alter table probe add n text default 'new'; table missing; rollback; table missing
