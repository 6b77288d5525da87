-- Before version 17, a parent's identity column is a plain one in its partitions.
create table tickets (k int, id int generated always as identity) partition by list (k); create table rest partition of tickets default

insert into rest (k) values (1)

insert into rest values (1, 9); insert into tickets (k) values (2); table rest

alter table tickets detach partition rest

insert into rest (k) values (3)

insert into rest values (3, 10)
