-- The expressions and conditions of indexes over types that a user made.
create domain email as text check (value like '%@%');
create domain work_email as email;
create domain positive as int check (value > 0);
create type mood as enum ('sad', 'ok');
create type place as (street text, number positive);
create function twice(n int) returns int immutable language plpgsql as 'begin return 2 * n; end';
create table people (mail work_email, n positive, ns positive[], m mood, p place);
insert into people values ('A@x', 1, '{1}', 'ok', '(a,1)')

create unique index on people (lower(mail))

create unique index on people (twice(n)) where n > 1 and m = 'ok'

create unique index on people ((ns[1] + 1), ((p).number + 1))

create index on people ((n::bigint), (mail::varchar), ((n + 1)::positive), (ns::int[])) where m = any ('{ok,sad}')

insert into people values ('b@x', 2, '{2}', 'ok', '(b,2)'), ('c@x', 2, '{3}', 'sad', '(b,2)')

insert into people (mail) values ('a@X')

insert into people (n, m) values (2, 'ok')

insert into people (ns, p) values ('{2}', '(c,2)')

insert into people (mail, n) values ('B@x', 7) on conflict (lower(mail)) do update set n = excluded.n

select * from people where lower(mail) = 'b@x'

select mail from people where twice(n) = 14 and n > 1 and m = 'ok'
