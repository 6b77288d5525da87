create table accounts (id int primary key, balance int not null);
insert into accounts values (1, 100);
create table credits (key text primary key, created timestamptz not null default now());
