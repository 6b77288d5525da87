-- CLUSTER … USING marks its index, and the catalog has the default of an added column.
create table t (id int primary key, n int); create index t_n on t (n); insert into t values (1, 2); cluster t using t_n

select indexrelid::regclass::text, indisclustered from pg_index where indrelid = 't'::regclass order by 1

cluster t; begin; cluster t using t_pkey; insert into t values (2, 3); commit; select indexrelid::regclass::text from pg_index where indisclustered; table t

create type mood as enum ('ok'); alter table t add a int default 5, add b text default 'x y', add c mood default 'ok', add d date default '2020-01-02', add e int

select attname, attmissingval, attmissingval::text from pg_attribute where attrelid = 't'::regclass and attnum > 0 order by attnum

cluster t; select count(attmissingval) from pg_attribute where attrelid = 't'::regclass
