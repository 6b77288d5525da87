-- What the name of a partitioned table, or of a partition, means in statements and triggers.
create schema app; create table app.event (id int, k int, v text, primary key (id, k)) partition by list (k);
create table app.one partition of app.event for values in (1); create table app.rest partition of app.event default partition by range (id);
create table app.low partition of app.rest for values from (0) to (10); create table fired (n serial, what text);
create function note() returns trigger language plpgsql as $$ begin
  insert into fired (what) values (concat_ws(' ', tg_when, tg_op, tg_table_schema, tg_table_name, tg_relid::regclass, old.k, new.k));
  return coalesce(new, old);
end $$;
create trigger early before insert or update or delete on app.event for each row execute function note();
create trigger late after insert or update or delete on app.event for each row execute function note();
create trigger whole after update on app.event execute function note()

insert into app.event values (1, 1, 'a'), (2, 2, 'b'); update app.event set v = 'c' where id = 2

create table app.high partition of app.rest for values from (10) to (20); insert into app.event values (11, 2, 'd'); delete from app.rest where id = 11

select what from fired order by n

select count(*) from only app.event; select count(*) from only app.rest; select count(*) from only app.one

create view parent_alone as select * from only app.event; select count(*) from parent_alone

update only app.event set v = 'x'; delete from only app.rest; delete from only app.event where id = 1; select * from app.event order by id

truncate only app.event

select id, k, v from app.one group by id, k

update app.one set v = 'e' where app.one.id = 1 returning app.one.v

create table kinds (k int primary key); alter table app.event add foreign key (k) references kinds not valid

create view every_event as table app.event; create trigger bulk after update on every_event referencing new table as changed execute function note()

truncate fired; update app.event set k = 3 where id = 1

select what from fired order by n

drop trigger early on app.event; drop trigger late on app.event; drop trigger whole on app.event;
create trigger arrived after insert on app.one for each row execute function note(); truncate fired

update app.event set k = 1; select what from fired order by n

insert into kinds values (1); alter table app.event add foreign key (k) references kinds on delete cascade; delete from kinds; table app.event

-- A trigger before INSERT can't choose the partition.
create table routed (k int) partition by list (k); create table routed1 partition of routed for values in (1);
create table routed2 partition of routed for values in (2);
create function reroute() returns trigger language plpgsql as 'begin new.k = 2; return new; end';
create trigger reroute before insert on routed1 for each row execute function reroute()

insert into routed values (1)

drop trigger reroute on routed1; create trigger reroute before insert on routed for each row execute function reroute()

insert into routed values (1)

insert into routed values (null)

insert into routed values (2); insert into routed2 values (null); table routed2

update routed set k = 1
