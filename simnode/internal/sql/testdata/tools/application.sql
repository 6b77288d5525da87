-- The variants of columns, defaults, keys and indexes that tools tell apart. It follows schema.sql.
create domain postcode as varchar(10) constraint digits check (value ~ '^\d+$') constraint filled check (value <> '');
create domain shop.price as numeric(10, 2) default 0;
create domain labels as text[];
create type shop."Status" as enum ('new', 'it''s paid');
alter type shop."Status" add value 'open' after 'new';
create table users (
  id bigserial primary key,
  obsolete int,
  login varchar(40) not null unique,
  country char(2) default 'de',
  bio text default '',
  age smallint default 0 check (age between 0 and 150),
  balance numeric(12, 2) not null default 0.00,
  debt int default -1,
  quota bigint default 10000000000,
  score real default 1.5,
  ratio double precision default 1e-3,
  active boolean not null default true,
  token uuid default gen_random_uuid(),
  born date default '2000-01-01',
  created timestamptz not null default now(),
  updated timestamp(3) default current_timestamp,
  seen timestamp default (now() at time zone 'utc'),
  wakes time(0) default '07:00',
  photo bytea default '\x00',
  settings jsonb not null default '{}',
  raw json,
  state varchar(10) default 'new' check (state in ('new', 'old')),
  nick varchar(20) default null,
  manager bigint references users on delete set null
);
alter table users drop obsolete;
comment on table users is 'people''s accounts';
comment on column users.login is 'lower case';
create unique index users_lower on users (lower(login));
create index users_recent on users (created desc, age nulls first) with (fillfactor = 70) where active and state <> 'old';
create index users_prefix on users (login varchar_pattern_ops, bio collate "C");
create index users_computed on users ((age + 1), id, coalesce(bio, 'a, b'), (born::timestamp), (settings ->> 'k'));
create index users_settings on users using gin (settings jsonb_path_ops);
create index users_created on users using brin (created) with (pages_per_range = 16);
comment on index users_lower is 'for logins';
alter table users replica identity using index users_login_key;
create table rarities (
  id smallint generated always as identity (start 5 increment 2 maxvalue 999 cache 3 cycle) primary key,
  ticket int default nextval('tickets'),
  tags text[] not null default '{}', grid int[][], codes varchar(5)[] default array['a', 'b'], moods mood[],
  status shop."Status" default 'new', zip postcode, price shop.price, labels labels, pair pair, span span,
  pause interval default '1 day', term interval year to month, lap interval(2), opens timetz,
  host inet default '127.0.0.1', net cidr, mac macaddr, flags bit(3) default b'101', mask varbit(8), cash money,
  doc xml, place point, sizes int4range default '[1,5)', days datemultirange, query tsquery, object oid, exact numeric,
  shout text generated always as (upper(zip) || '!') stored
);
alter table rarities alter moods type mood[][];
create table "Teams" ("Id" serial, "select" int, "two words" text, constraint "Teams PK" primary key ("select", "Id"));
create table members (
  user_id bigint not null references users on update cascade on delete restrict,
  team int, division int, seat int, order_id int references shop.orders deferrable initially deferred,
  constraint in_team foreign key (team, division) references "Teams" ("Id", "select") match full,
  constraint one_seat unique nulls not distinct (team, seat) include (division),
  constraint once unique (user_id, team) deferrable,
  constraint seated check (seat > 0 or team is null) no inherit,
  constraint alone exclude (order_id with =) with (fillfactor = 60) where (seat > 1)
);
alter table members add constraint small check (seat < 100) not valid;
alter table members add constraint later foreign key (seat) references rarities not valid;
comment on constraint in_team on members is 'the team';
create constraint trigger checked after insert or update on members deferrable for each row execute function touch('a', 'b');
create policy seats on members as restrictive for update using (seat > 0) with check (user_id in (select id from users));
create statistics mixed on age, (debt + 1), lower(bio) from users;
create table logs (region varchar(8), n int) partition by list (lower(region));
create table logs_eu partition of logs for values in ('de', 'fr', null) partition by range ((n + 1), region);
create table empty ();
create view rosters as
  select u.login, count(*) as teams, max(m.seat) as seat from users u left join members m on m.user_id = u.id where u.active group by u.login;
comment on view rosters is 'teams by user';
create function page(size bigint default 10, after text default 'a, b', variadic ids int[] default '{}')
  returns table (id bigint, login text) language sql stable rows 10 as 'select id, login from users';
create publication leaves for table events;
create publication roots for table events_new, events_new_0 with (publish_via_partition_root);
create publication everything for all tables;
