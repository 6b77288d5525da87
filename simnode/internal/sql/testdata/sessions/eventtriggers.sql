-- When event triggers fire, and the commands on them.
create table log (n serial, line text); create function seen() returns setof text language sql as $$ with gone as (delete from log returning *) select line from gone order by n $$

create function note() returns event_trigger language plpgsql security definer as $$ begin insert into public.log (line) values (tg_event || ' ' || tg_tag); end $$; create function second() returns event_trigger language plpgsql as $$ begin insert into public.log (line) select 'second after ' || count(*) from public.log; return; end $$

create function bad() returns event_trigger language sql as 'select 1'

create function bad(int) returns event_trigger language plpgsql as 'begin end'

create function bad() returns event_trigger language plpgsql as 'begin return 1; end'

select note()

create trigger bad before insert on log execute function note()

create event trigger bad on nothing execute function note()

create event trigger bad on login execute function note()

create event trigger bad on sql_drop execute function nothing()

create event trigger bad on sql_drop execute function seen()

create event trigger bad on sql_drop execute function now()

create event trigger bad on sql_drop when food in ('drop table') execute function note()

create event trigger bad on sql_drop when tag in ('sandwich') execute function note()

create event trigger bad on sql_drop when tag in ('drop role') execute function note()

create event trigger bad on sql_drop when tag in ('drop table') and tag in ('drop view') execute function note()

select * from pg_event_trigger_ddl_commands()

select * from pg_event_trigger_dropped_objects()

select pg_event_trigger_table_rewrite_oid()

create event trigger b on ddl_command_start when tag in ('create table', 'DROP TABLE') execute procedure second(); create event trigger a on ddl_command_start execute function note(); create event trigger z on ddl_command_end execute function note(); create event trigger d on sql_drop execute function note(); select seen()

create event trigger a on ddl_command_start execute function note()

comment on event trigger a is 'first'; select evtname, evtevent, evtowner::regrole::text, evtfoid::regproc::text, evtenabled, evttags, obj_description(oid, 'pg_event_trigger') from pg_event_trigger order by 1

create table t (id int); alter table t add v int; truncate t; analyze t; drop table t; drop table if exists t; select seen()

do $$ begin create view v as select 1; execute 'drop view v'; end $$; select seen()

create table log (n int)

begin; create table t (); rollback; select seen()

alter event trigger a disable; alter event trigger b enable replica; alter event trigger z enable always; create table t (); set session_replication_role = replica; drop table t; reset session_replication_role; select seen()

alter event trigger nothing enable

alter event trigger a rename to z

alter event trigger a rename to c; alter event trigger c enable; alter event trigger c owner to current_user; create role eventful; grant create on schema public to eventful; grant usage on schema public to eventful; select seen()

alter event trigger c owner to eventful

set role eventful; create table mine (); reset role; select seen()

set role eventful; create event trigger mine on sql_drop execute function note()

set role eventful; alter event trigger c disable

set role eventful; drop event trigger c

drop owned by eventful; drop role eventful; select seen()

-- An error in a trigger undoes its command.
create function refuse() returns event_trigger language plpgsql as $$ begin raise exception 'no %', tg_tag using errcode = '55000'; end $$; create event trigger guard on ddl_command_end when tag in ('CREATE VIEW') execute function refuse(); select seen()

create view v as select 1

select to_regclass('v'), (select count(*) from log)

create or replace function refuse() returns event_trigger language plpgsql as $$ begin perform pg_event_trigger_dropped_objects(); end $$; alter function refuse rename to ask; select seen()

create view v as select 1

drop function ask

drop function ask cascade; create view v as select 1; select seen()

-- The commands of a trigger fire triggers too, and don't change what it is told.
create function index_it() returns event_trigger language plpgsql as $$ declare r record; begin for r in select * from pg_event_trigger_ddl_commands() where object_type = 'table' loop execute format('create index on %s (id)', r.object_identity); end loop; insert into log (line) select objid::regclass::text from pg_event_trigger_ddl_commands(); end $$; create event trigger indexer on ddl_command_end when tag in ('CREATE TABLE') execute function index_it(); create table t (id int); select seen()

drop event trigger nothing

drop event trigger if exists nothing, indexer; drop function note cascade; select seen()

drop event trigger b; select count(*) from pg_event_trigger

create function quote() returns event_trigger language plpgsql as $$ begin insert into log (line) values (current_query()); end $$; create event trigger q on ddl_command_end execute function quote()

create table quoted (); do 'begin drop table quoted; end'; select current_query()

-- arg x
select current_query(), $1::text

select seen(); drop event trigger q

-- Temporary tables go without a command.
create event trigger q on sql_drop execute function quote(); create temp table brief () on commit drop; create temp table longer ()

discard temp

select seen(); drop event trigger q
