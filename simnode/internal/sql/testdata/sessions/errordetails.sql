-- An error's detail omits what policies or column privileges hide from the user.
create role details_user; create role details_owner; grant all on schema public to details_user, details_owner;
create function detail_of(command text) returns text language plpgsql as $$
declare detail text;
begin
  execute command; set constraints all immediate; return 'no error';
exception when others then
  get stacked diagnostics detail = pg_exception_detail; return sqlstate || ' ' || detail;
end $$;
create table parents (id int primary key); insert into parents values (1), (2);
create table t (id int primary key, name text unique, pay int not null default 1 check (pay > 0), parent int references parents, span int4range,
  late int unique deferrable initially deferred, exclude using gist (span with &&));
create unique index on t (lower(name));
insert into t values (1, 'ann', 5, 1, '[1,5)', 1), (2, 'bob', 6, null, null, 2);
create view cheap as select id, name, pay from t where pay < 10 with check option;
create table p (id int primary key, note text check (note <> '')) partition by range (id); create table p1 partition of p for values from (0) to (10);
insert into p values (1, 'a');
create table commands (n serial, command text); grant select on commands to public;
insert into commands (command) values ('insert into t (id) values (1)'), ($$insert into t (id, name) values (3, 'ann')$$), ($$insert into t (id, name) values (3, 'ANN')$$),
  ('insert into t (id, late) values (3, 1)'), ($$insert into t (id, span) values (3, '[2,3)')$$), ('insert into t (id, pay) values (3, null)'),
  ('insert into t (id, pay) values (3, 0)'), ('update t set pay = 0'), ('update t set id = 7'), ('insert into t (id, parent) values (3, 9)'), ('delete from parents'),
  ('insert into cheap (id, pay) values (3, 50)'), ('insert into p values (1)'), ('insert into p values (50)'), ($$insert into p values (2, '')$$), ($$update p set note = ''$$),
  ('insert into p1 values (50)');
grant insert, update, delete on t, parents, p, p1, cheap to details_user

select command, detail_of(command) from commands order by n

set role details_user; select command, detail_of(command) from commands order by n; reset role

grant select (id, name) on t to details_user; grant select (id) on parents, p to details_user

set role details_user; select command, detail_of(command) from commands order by n; reset role

grant select on t, parents, p, p1 to details_user

set role details_user; select command, detail_of(command) from commands order by n; reset role

alter table t enable row level security; alter table parents enable row level security; alter table p enable row level security;
create policy everyone on t using (true); create policy everyone on parents using (true); create policy everyone on p using (true)

set role details_user; select command, detail_of(command) from commands order by n; reset role

-- An action of a foreign key runs as the table's owner.
create table needy (id int, parent int not null references parents on delete set null); insert into needy values (1, 2); alter table needy enable row level security

set role details_user; select detail_of('delete from parents where id = 2'); reset role

-- Policies apply to the owner only if they are forced. An index is built as the owner.
set role details_owner; create table own (id int primary key, n int, span int4range); insert into own values (1, 1, '[1,5)'), (2, 1, '[1,5)');
alter table own enable row level security; create policy everyone on own using (true)

select detail_of('insert into own values (1)'), detail_of('create unique index on own (n)'), detail_of('alter table own add exclude using gist (span with &&)')

alter table own force row level security

select detail_of('insert into own values (1)'), detail_of('create unique index on own (n)'), detail_of('alter table own add exclude using gist (span with &&)')

reset role; select detail_of('insert into own values (1)'), detail_of('create unique index on own (n)')

drop schema public cascade; create schema public; drop role details_user, details_owner
