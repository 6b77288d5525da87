-- Stored SQL keeps its meaning when a table with another order of columns becomes a partition.
create table t (id serial primary key, gone int, name text, k int not null); alter table t drop column gone; insert into t (name, k) values ('a', 1), ('b', 1); create table u (id int, late text); insert into u values (1, 'of u')

create view star as select * from t; create view renamed as select * from t as x (one, two); create view joined as select *, late as again from t natural join u; create view twice as select * from t union all select t.* from t; create view whole as select to_jsonb(t) as j from t; create materialized view kept as table t; create view named as select name from t

create policy visible on t using (name <> 'b'); create statistics pair on id, name from t

alter table t add column late text default 'of t'; alter table t rename name to title

create table p (k int not null, late text, title text, id int not null) partition by list (k); alter table p attach partition t for values in (1)

select * from star order by id

select * from renamed order by one

table joined

select * from twice order by id

select * from whole order by 1

refresh materialized view kept; select * from kept order by id

select pg_get_viewdef('star'), pg_get_viewdef('named'), pg_get_serial_sequence('t', 'id'), (select qual from pg_policies)

alter table p drop column title

alter table p drop column late; alter table p add column more int; select * from star order by id

alter table p detach partition t; select * from renamed order by one

insert into star values (7, 'c', 1); update star set name = 'd' where id = 7 returning *

create table q (title text, more int, id int not null, k int not null) partition by list (k); alter table q attach partition t default; select * from star order by id

select * from whole order by 1
