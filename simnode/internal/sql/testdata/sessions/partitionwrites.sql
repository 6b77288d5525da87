-- Commands that name a partition, or a view of one.
create table p (k int primary key, v text) partition by range (k); create table low partition of p for values from (0) to (10);
create table high partition of p default; create view shown as select * from low; insert into p values (1, 'a'), (11, 'b')

insert into p values (1) on conflict (k) do update set k = 12

insert into low values (1) on conflict (k) do update set k = 12

insert into shown values (1) on conflict (k) do update set k = 12

insert into shown values (1) on conflict (k) do update set k = 2 returning *

create table log (line text); create function note() returns trigger language plpgsql as $$ begin insert into log values (tg_op); return null; end $$;
create trigger note after insert or update or delete on p execute function note()

insert into low values (3) on conflict (k) do update set v = 'c'; update low set v = 'd'; delete from low where k = 3; table log

insert into shown values (3); update shown set v = 'd'; delete from shown where k = 3; table log

update p set v = 'e'; table log
