-- A default or a check may name a sequence that its own command makes.
create table t (id serial, n int default nextval('t_id_seq') + 1); insert into t default values; insert into t default values; table t

create table u (n bigint default nextval('u_id_seq'), id int generated always as identity check (id <= currval('u_id_seq'))); insert into u default values; table u

create table base (a int); create table heir (id serial, n int default currval('heir_id_seq') * 2) inherits (base); insert into heir (a) values (5); select *, pg_get_serial_sequence('heir', 'id') from heir

alter table base add k serial, add m bigint default nextval('base_k_seq') * 0; table base

alter sequence t_id_seq rename to numbers; insert into t default values returning *

select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 't'::regclass order by adnum

drop sequence numbers

drop table t, u; drop table base cascade; select count(*) from pg_class where relkind = 'S'

create table bad (id serial, n int default nextval('absent') + 1)

select count(*) from pg_class where relkind = 'S'
