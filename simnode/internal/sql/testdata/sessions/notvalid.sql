-- A foreign key that is NOT VALID stays unchecked when the type of a column changes.
create table p (id int primary key, v varchar(5) unique); create table c (p int, v varchar(5)); insert into c values (9, 'z')

alter table c add foreign key (p) references p not valid, add foreign key (v) references p (v) not valid

alter table c alter p type bigint

alter table p alter id type bigint, alter v type text

alter table c validate constraint c_p_fkey

alter table c alter p type int, validate constraint c_p_fkey

-- The constraints of a new table are valid whatever it says.
create table n (a int, check (a > 0) not valid, foreign key (a) references p not valid)

create table split (a int, foreign key (a) references p not valid) partition by list (a)

select conname, convalidated, pg_get_constraintdef(oid) from pg_constraint where conrelid::regclass::text in ('c', 'n', 'split') order by 1
