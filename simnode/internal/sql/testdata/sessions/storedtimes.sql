-- Literals in definitions are read once, with the clock and the settings of that moment.
set datestyle = dmy; set timezone = 'Asia/Tokyo'

create domain day as date default '01/02/03' check (value > '31/01/03')

create table t (d date default '01/02/03', c date check (c > '01/02/03'), i interval default '-1 2:03:04', z timestamptz default '2020-01-01', a date[] default '{01/02/03}', r daterange default '[01/02/03,)', o day, late bool generated always as (z >= '2020-01-01') stored)

create view v as select '01/02/03'::date, '01/02/03' as text, interval '1' day, '2020-01-01 12:00' between date '2020-01-01' and timestamp '2020-01-01 06:00' as early

create function f(d date default '01/02/03') returns date return d

set datestyle = mdy; set timezone = 'UTC'; set intervalstyle = sql_standard

insert into t default values returning *

insert into t (c) values ('2003-01-15')

select *, f() from v

create table n (z timestamptz default 'now'); select pg_sleep(0.002)

insert into n default values returning z < now()
