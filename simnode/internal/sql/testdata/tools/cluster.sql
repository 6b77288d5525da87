-- What only pg_dumpall dumps: roles, their settings, and a further database.
create role keeper login createdb connection limit 3 valid until '2040-01-01';
create role crew noinherit;
grant crew to keeper;
comment on role crew is 'all of them';
alter role keeper set work_mem = '8MB';
alter role keeper set time zone interval '+02:00' hour to minute;
create database shop owner keeper template template0 locale 'en_US.UTF-8';
comment on database shop is 'for sale';
alter database shop set datestyle = iso, dmy;
alter role keeper in database shop set search_path = a, b;
revoke connect on database shop from public;
\c shop
create table goods (id serial primary key, name text);
insert into goods (name) values ('tea'), (e'a\tb');
grant select on goods to crew;
