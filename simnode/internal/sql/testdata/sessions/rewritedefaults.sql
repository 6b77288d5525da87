-- If ALTER TABLE rewrites the table for any reason, each row gets its own value of a stable default.
create table t (n int); insert into t values (10), (20), (30);
create function token() returns uuid stable language plpgsql as 'begin return gen_random_uuid(); end';
create function fixed_token() returns uuid immutable language plpgsql as 'begin return gen_random_uuid(); end';
create domain positive as int check (value > 0); create domain ticket as uuid default token()

begin; alter table t add c uuid default token(); select count(distinct c) from t; rollback

begin; alter table t add c uuid default token(), add d serial; select count(distinct c), count(distinct d) from t; rollback

begin; alter table t add d serial, add c text default 'k' || token() unique; select count(distinct c) from t; rollback

begin; alter table t add c ticket, add d int generated always as identity; select count(distinct c) from t; rollback

begin; alter table t add c uuid default token(), add d float8 default random(); select count(distinct c) from t; rollback

begin; alter table t add c uuid default token(), add d int generated always as (n * 2) stored; select count(distinct c) from t; rollback

begin; alter table t add c uuid default token(), add d positive; select count(distinct c) from t; rollback

begin; alter table t add c uuid default token(), alter n type bigint; select count(distinct c) from t; rollback

begin; alter table t add c uuid default token(), set unlogged; select count(distinct c) from t; rollback

-- These commands rewrite nothing.
begin; alter table t add c uuid default token(), alter n type int, add d int default 1, add unique (n); select count(distinct c) from t; rollback

-- An immutable default is a constant.
begin; alter table t add c uuid default fixed_token(), add d serial; select count(distinct c) from t; rollback

begin; alter table t add c timestamptz default now(), add d serial; select count(distinct c) from t; rollback

-- Partitions and heirs.
create table p (n int) partition by range (n); create table p1 partition of p for values from (0) to (25); create table p2 partition of p default;
create table heir () inherits (t); insert into p values (10), (20), (30), (40); insert into heir values (40), (50)

alter table p add c uuid default token(), add d serial; select count(distinct c) from p

alter table t add c uuid default token(), add d serial; select count(distinct c) from t
