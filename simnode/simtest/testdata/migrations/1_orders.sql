create table orders (id serial primary key, total int not null);
