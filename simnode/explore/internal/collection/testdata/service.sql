create table accounts (id int primary key, balance int not null);
insert into accounts values (1, 100), (2, 100);

create table charges (id bigserial primary key, key text unique, cents int not null);
create table users (id serial primary key, email text not null);

-- The service's background loops write to these tables.
create table outbox (id bigserial primary key, topic text not null, sent bool not null default false);
create table samples (id bigserial primary key, taken timestamptz not null default now(), total bigint);
create table instances (id int primary key, seen timestamptz, beats int not null default 0);
insert into instances (id) values (1);
