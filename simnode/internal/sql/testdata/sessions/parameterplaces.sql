-- PostgreSQL takes a parameter only where it takes an expression. The grammar's library takes more.
create table t (id int, at timestamp); create role parameter_places

-- arg 1 day
select now() - interval $1

-- arg 1
select interval $1 day

-- arg 1 day
select interval (3) $1

-- arg 2020-01-01
select date $1

-- arg 2020-01-01
select timestamp with time zone $1

-- arg 1
select numeric(3, 1) $1

-- arg 1
select pg_catalog.varchar(3) $1

-- arg 1
select 'é' from t where id /* no operator */ $1

-- arg year
select extract($1 from now())

-- arg 1
select 1 from t where 1 = $1order by 1

-- arg 1
select $1é

-- arg 1
select $1_000

-- arg 1
set local app.tenant = $1

-- arg public
set search_path to pg_catalog, $1

-- arg UTC
set time zone $1

-- arg public
set schema $1

-- arg parameter_places
set role $1

-- arg parameter_places
set session authorization $1

-- arg 1s
alter role parameter_places set lock_timeout = $1

-- arg secret
alter role parameter_places password $1

-- arg secret
create role parameter_places2 encrypted password $1

create function f(text) returns date return date $1

create function g(text) returns date language sql as 'select date $1'

prepare p (text) as select interval $1

-- The whole text fails, before its first statement runs.
insert into t values (1); commit; select date $1

select count(*) from t

-- arg 2020-01-01
select $1::date, cast($1 as date), date($1), extract(year from $1::date), "extract"('year', $1::date), ($1)::date"a", '$1a'

-- arg year
select pg_catalog.extract($1, date '2020-01-01')

-- arg 2
select substring('abc' for $1)

drop role parameter_places
