-- A schema that stands twice in the search path counts once.
create function f(n int) returns int immutable return n + 1; create schema postgres; create function postgres.g() returns int return 2

set search_path = public, public; select f(1), current_schemas(false), current_schemas(true), 'f'::regproc, current_setting('search_path')

set search_path = "$user", pg_catalog, postgres, public, pg_catalog; select g(), current_schemas(true)

create function public.h() returns int language sql set search_path = public, public as 'select f(2)'; select h()

set search_path = s, public, public; create schema s create view v as select f(3); select * from v

alter function f rename to f2; drop schema s, postgres cascade
