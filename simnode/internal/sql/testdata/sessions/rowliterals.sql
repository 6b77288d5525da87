-- A literal in ROW(…) takes the type of its field.
create type currency as enum ('EUR', 'USD');
create type price as (amount numeric(6, 2), unit currency, since date, tags int[]);
create type offer as (name text, price price);
create domain positive_price as price check ((value).amount > 0);
create table goods (id int, p price default row(1, 'EUR', '2020-01-02', null), o offer, d positive_price, list price[])

insert into goods (id) values (1)

insert into goods values (2, ('9.999', 'USD', null, '{1,2}'), ('a', (1, 'EUR', '2021-02-03', '{}')), (2, 'EUR', null, null))

insert into goods (id, p) values (3, (1, 'EUR', null, null)), (4, (null, 'USD', '2020-01-01', null))

update goods set p = (5, 'USD', null, null), o.price = (6, 'USD', null, null) where id = 3

insert into goods (p) values ((1, 'YEN', null, null))

insert into goods (p) values ((1, 'EUR'::text, null, null))

insert into goods (d) values ((-1, 'EUR', null, null))

create function unit_of(price) returns currency return ($1).unit;
create function made() returns price language plpgsql as $$ declare p price := (1, 'USD', null, '{3}'); begin return p; end $$

select unit_of(row(1, 'USD', null, null)), made()

alter type currency rename value 'EUR' to 'euro'

insert into goods (id) values (5)

select * from goods order by id

-- A field can be written as a function of its row.
select id(g), unit(p) from goods g order by id

select nothing(g) from goods g

-- A subquery of one column has that column's name.
select (select * from (select 1 as one) x), (select 1 + 1)
