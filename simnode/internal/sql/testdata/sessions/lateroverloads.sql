-- Stored SQL keeps calling the built-in function when a user's function of that name fits better later.
create function fire() returns trigger language plpgsql as 'begin new.fired = true; return new; end'

create domain early_domain as varchar check (length(value) < 5)

create table early (id int primary key, s varchar check (length(s) < 5), d early_domain,
  g int generated always as (length(s)) stored, n int default length('abc'::varchar), fired bool)

alter table early add constraint early_valid check (length(s) <> 3) not valid

create unique index on early (length(s), id) where length(s) < 100

create table early_parts (s varchar) partition by list (length(s));
create table early_two partition of early_parts for values in (2);
create table early_other partition of early_parts default

create view early_view as select length(s) from early

create materialized view early_kept as select length(s) from early

create function early_atomic(s varchar, n int default length('abc'::varchar)) returns int return 10 * length(s) + n

create trigger fire before insert on early for each row when (length(new.s) = 2) execute function fire()

alter table early enable row level security; create policy short on early using (length(s) = 2); grant select on early to public

create function length(varchar) returns int immutable language plpgsql as 'begin return pg_catalog.length($1::text) - 4; end'

insert into early (id, s, d) values (1, 'ab', 'ab') returning *

insert into early (id, s) values (2, 'abcde')

insert into early (id, d) values (2, 'abcde')

alter table early validate constraint early_valid

insert into early_parts values ('ab') returning tableoid::regclass

refresh materialized view early_kept

select (table early_view limit 1), (table early_kept limit 1), early_atomic('ab'), (select min(length(s)) from early)

begin; create role reader; grant usage on schema public to reader; set local role reader; select id from early; rollback

alter table early alter id type bigint; select * from early

select pg_get_viewdef('early_view'), (select array_agg(pg_get_constraintdef(oid) order by conname) from pg_constraint where conrelid = 'early'::regclass)

-- What is defined from now on calls the user's function.
create domain late_domain as varchar check (length(value) < 5)

create table late (id int primary key, s varchar check (length(s) < 5), d late_domain,
  g int generated always as (length(s)) stored, n int default length('abc'::varchar), fired bool)

alter table late add constraint late_valid check (length(s) <> 3) not valid

create unique index on late (length(s), id) where length(s) < 100

create table late_parts (s varchar) partition by list (length(s));
create table late_two partition of late_parts for values in (2);
create table late_other partition of late_parts default

create view late_view as select length(s) from late

create materialized view late_kept as select length(s) from late

create function late_atomic(s varchar, n int default length('abc'::varchar)) returns int return 10 * length(s) + n

create trigger fire before insert on late for each row when (length(new.s) = 2) execute function fire()

alter table late enable row level security; create policy short on late using (length(s) = 2); grant select on late to public

insert into late (id, s, d) values (1, 'ab', 'ab') returning *

insert into late (id, s) values (2, 'abcde')

insert into late (id, d) values (2, 'abcde')

alter table late validate constraint late_valid

insert into late_parts values ('ab') returning tableoid::regclass

refresh materialized view late_kept

select (table late_view limit 1), (table late_kept limit 1), late_atomic('ab'), (select min(length(s)) from late)

begin; create role reader; grant usage on schema public to reader; set local role reader; select id from late; rollback

alter table late alter id type bigint; select * from late

select pg_get_viewdef('late_view'), (select array_agg(pg_get_constraintdef(oid) order by conname) from pg_constraint where conrelid = 'late'::regclass)

insert into late (id, s) values (1, 'ab') on conflict (length(s), id) where length(s) < 100 do nothing

-- ON CONFLICT calls the user's function too, so it fits only an index that does.
create table keyed (s varchar, t varchar, u varchar);
create unique index on keyed (length(s));
create unique index on keyed (t) where length(t) < 0;
create unique index on keyed (pg_catalog.length(u));
insert into keyed values ('a', 'a', 'a')

insert into keyed (s) values ('b') on conflict (length(s)) do nothing

insert into keyed (t) values ('a') on conflict (t) where length(t) < 0 do nothing

insert into keyed (u) values ('b') on conflict (length(u)) do nothing

create table computed as select length(s) from late; select * from computed

alter table late add extra int default length('abcdef'::varchar), add check (length(s) < 2); select extra from late

-- A body in a string is read when it runs.
create function inlined(varchar) returns int language sql immutable as 'select length($1)';
create function procedural(varchar) returns int language plpgsql as 'begin return length($1); end';
create view calls as select inlined(s), procedural(s) from early; table calls

do $$ begin if length('ab'::varchar) <> -2 then raise 'the built-in function has run'; end if; end $$

alter table computed alter length type text using length(length::varchar); table computed

-- A definition calls a user's function with the signature of a built-in one if the search path has it first.
create function initcap(text) returns text immutable language plpgsql as $$ begin return 'own'; end $$;
create view builtin as select initcap('ab'::text)

set search_path = public, pg_catalog

create view own as select initcap('ab'::text);
create materialized view own_kept as select initcap('ab'::text);
create table owning (s text default initcap('ab'::text), g text generated always as (initcap(s)) stored, check (initcap(s) = 'own'));
create unique index on owning (initcap(s))

insert into owning default values returning *

insert into owning values ('other') on conflict (initcap(s)) do nothing

select (table builtin), (table own), (table own_kept)

reset search_path; refresh materialized view own_kept; select (table builtin), (table own), (table own_kept)

insert into owning values ('other')
