-- Words that later versions of PostgreSQL have made keywords are plain names.
create table System_User (id serial primary key, system_user text default 'system_user' check (system_user <> ''), json_value int);
create index on system_user (lower(system_user)); insert into system_user (json_value) values (1) returning system_user.*

create function json_value(doc jsonb, json_query text) returns text language plpgsql as 'begin return doc ->> json_query; end';
create function merge_action(system_user int) returns int return system_user + 1

create view users as select system_user.system_user, json_value('{"a": 5}', 'a'), merge_action(json_value) from system_user; table users

select pg_get_viewdef('users'), json_object('{a,b}'), json_object(array['a'], array['b']), 'system_user'::regclass

select 'system$user', 1 as system_user

select system_user

select json_array(1)

select json_object('a': 1)

select 1 system_user system_user

select json_object('{a,b}'), U&'json\0024object', E'json\x24value' as U&"json\0024object", json_value('{}', 'json$value')
