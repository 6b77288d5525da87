-- Stored values and stored SQL follow the changes of their types.
create table r (x int, y int); create type pair as (a int, b text); create table h (r r, l r[], p pair); insert into h values ('(1,2)', '{"(3,4)",null}', '(5,b)')

alter table r rename x to z; alter type pair rename attribute a to c; select to_json(h) from h

alter table r add w int; table h

alter table r drop z; select h, (r).y from h

alter table r alter y type text

create table w (x int); insert into w values (1); create view whole as select to_json(w), (w).* from w; create view above as select to_json(whole) from whole

alter table w add y int default 2; alter table w rename x to z; table whole; table above

create type e as enum ('a', 'b'); create type other as enum ('a'); create type two as (e e, o other); create table t (t two); insert into t values ('(a,a)')

create domain d as e default 'a' check (value = 'a'); create function f(e e default 'a') returns e return e

create table p (e e, d d) partition by list (e); create table p1 partition of p for values in ('b', 'a'); insert into p values ('a')

alter type e rename value 'a' to 'c'

select *, f() from t

insert into p values ('c'); table p1

-- A new label can be used once it is committed.
alter type e add value 'm'; select 'm'::e

alter type e add value 'm'

alter type e add value 'n' before 'm'; select 'm'::e

select 'n'::e

create type fresh as enum ('a'); alter type fresh add value 'b'; select 'a'::fresh; select 'b'::fresh

-- A default keeps its type when the column gets another one.
create table s (state text default 'b', v varchar(3) default 'x', n int default '7', e e default 'b')

alter table s alter state type e using state::e

alter table s alter state set default 'c', alter state type e using state::e, alter state drop default

alter table s alter v type text, alter n type int8, alter e type text; insert into s default values returning *

select column_default from information_schema.columns where table_name = 's' order by ordinal_position
