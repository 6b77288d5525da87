-- DETACH PARTITION … CONCURRENTLY leaves the bounds on the table as a check.
create table parent (k int, j int) partition by range (k); create table low partition of parent for values from (0) to (10);
create table high partition of parent for values from (10) to (20); insert into parent values (1)

alter table parent detach partition low concurrently

alter table parent detach partition high

insert into low values (10)

insert into low values (9); insert into high values (0)

select conname, pg_get_constraintdef(oid) from pg_constraint where conrelid = 'low'::regclass
