create table users (id int primary key, name text, email text, points int not null default 100, removed timestamptz);
insert into users (id, name, email) values (1, 'ann', 'ann@example.com');
create table posts (id int primary key, author int, editor int);
insert into posts values (1, 1, null);
create table bans (id int primary key);
insert into bans values (1);
create table topics (id serial primary key, title text, views int not null default 0);
