create table accounts (id int primary key, balance int not null);
insert into accounts values (1, 100), (2, 100);

create table orders (id bigint generated always as identity (cache 1) primary key, key text unique, item text not null);
create table rooms (id int primary key);
insert into rooms values (1);
create table bookings (id uuid primary key default gen_random_uuid(), room int not null, day date not null);

create table doctors (id int primary key, on_call bool not null);
insert into doctors values (1, true), (2, true);

create table bills (id int primary key, paid bool not null);
insert into bills values (1, false);
