create table accounts (name text primary key, balance int not null default 0);
