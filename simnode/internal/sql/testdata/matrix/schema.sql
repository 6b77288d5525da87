-- The types of types.txt that a user makes.
create extension citext;
create extension hstore;
create extension ltree;
create type mood as enum ('sad', 'ok', 'glad');
create type pair as (n int, s text);
create type span as range (subtype = float8);
create table item (id int, name varchar(5), price numeric(4, 1));
create domain d_text as text check (value <> '');
create domain d_varchar as varchar(3);
create domain d_char as char(3);
create domain d_int as int check (value > 0);
create domain d_numeric as numeric(5, 2);
create domain d_time as timestamptz(1);
create domain d_bool as bool;
create domain d_jsonb as jsonb;
create domain d_array as int[] check (cardinality(value) < 9);
create domain d_enum as mood;
create domain d_pair as pair check ((value).n >= 0);
create domain d_range as int4range;
create domain d_citext as citext;
create domain d_domain as d_int default 5 check (value < 100);
create domain d_required as int not null default 7;
create type nested as (p pair, m mood, d d_numeric, ns int[], c citext)
