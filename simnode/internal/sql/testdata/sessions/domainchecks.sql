-- A parameter of a domain is checked even if it is NULL.
create domain required as int not null; create domain present as int check (value is not null); create domain positive as int check (value > 0)

-- arg-null
select $1::required

-- arg-null
select $1::present

-- arg-null
select $1::positive is null, 1

-- A session sees each change of a domain, or of a function that its check calls.
create function fits(int) returns bool language sql as 'select $1 < 5'; create domain small as int check (fits(value)) check (value <> 2); select 4::small

create or replace function fits(int) returns bool language sql as 'select $1 < 3'

select 4::small

alter domain small drop constraint small_check1; alter domain small add constraint small_check1 check (value <> 1); select 2::small

select 1::small
