create table accounts (id int primary key, cents bigint not null);
insert into accounts values (1, 0);
