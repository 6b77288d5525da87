-- A row that gets a new primary key and keeps its foreign key isn't checked again.
create table owners (id int primary key); create table pets (id int primary key, owner int); insert into pets values (1, 1)

alter table pets add foreign key (owner) references owners deferrable not valid

update pets set id = 2

update pets set id = 3, owner = 2

-- A check that is still to come follows the row.
begin; set constraints all deferred; insert into pets values (10, 10); update pets set id = 11 where id = 10

commit

begin; set constraints all deferred; update pets set owner = 5; update pets set id = 4

commit

select * from pets
