create table accounts (id int primary key, balance int not null, version int not null default 0);
insert into accounts (id, balance) values (1, 100), (2, 100), (3, 100);

create table charges (id bigserial primary key, key text unique, cents int not null);
create table orders (id bigserial primary key, item text not null, number int unique, created timestamptz not null default now());
create table lines (order_id bigint not null, item text not null);
create table events (id serial primary key, note text, detail jsonb);
create table tags (id smallserial primary key, name text not null);
create table sessions (id uuid primary key default gen_random_uuid(), token text, started timestamptz, seconds bigint, millis float8);

create table customers (id serial primary key, email text not null, since timestamptz not null);
insert into customers (email, since) values ('ann@example.com', '2020-02-03 04:05:06Z');

create table doctors (id int primary key, on_call bool not null);
insert into doctors values (1, true), (2, true);

create table jobs (id int primary key, worker int);
insert into jobs values (1, null), (2, null);
