-- The schema of the Express and net/http services. Django's migration builds the same one.
create table accounts (id int primary key, balance int not null);
create table charges (id bigserial primary key, key text unique, amount int not null);
insert into accounts values (1, 100);
