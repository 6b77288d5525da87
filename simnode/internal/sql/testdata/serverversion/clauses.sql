create role r1; create role r2; create role r3; create role shy noinherit; create table t (n int); alter table t owner to r1; grant all on schema public to public
create view held as select a, b, pg_has_role(a, b, 'member') m, pg_has_role(a, b, 'usage') u, pg_has_role(a, b, 'set, usage') s, pg_has_role(a, b, 'member with admin option') o from unnest('{r2,r3,shy}'::name[]) a, unnest('{r1,r2}'::name[]) b order by 1, 2
grant r1 to r2 with inherit false; grant r2 to r3; grant r1 to shy with inherit true, set false; table held
create table secured as select 1 n; grant select on secured to public; alter table secured enable row level security; create policy p on secured to r1 using (true)
set session authorization r2
table t
table secured
drop table t
drop owned by r1
grant r1 to r3
set role r1; table t; table secured
set session authorization r3
table t
set session authorization shy; create table own (); table t; table secured
set role r1
alter table own owner to r1
reset session authorization
grant r1 to r2; grant r1 to shy with admin option; table held
grant r1 to r2 with inherit option, admin true granted by postgres; table held
set session authorization r2; table t; grant r1 to r3; revoke r1 from r3
grant r1 to r3 granted by postgres
grant shy to r3
reset session authorization
revoke inherit option for r1 from r2; table held
revoke set option for r1 from r2; table held
revoke admin option for r1 from r2; table held
revoke r1 from r2; revoke set option for r1 from r2; table held
create role club admin r2; select member::regrole, admin_option from pg_auth_members where roleid = 'club'::regrole
grant r1 to r2 with colour true
revoke colour option for r1 from r2
grant r3 to r2 with inherit false, set false
select pg_has_role('r1', 'colour')
drop role club; drop owned by r1, shy; drop role r1, r2, r3, shy
create view modes as select relname, attname, attstorage from pg_attribute join pg_class c on c.oid = attrelid where relnamespace = 'public'::regnamespace and relkind in ('r', 'p') and attnum > 0 order by 1, 2
create table s (a text storage external, b text storage main, c int storage plain, d jsonb storage default, e numeric storage extended, f int[] storage plain)
create table heir (b text) inherits (s); create table copied (like s including storage); create table bare (like s); alter table s add g bytea storage external; table modes
create table parent (k int, v text storage main, w text storage main) partition by list (k); create table part partition of parent default; table modes
alter table s alter a set storage default, alter b type varchar; alter table parent alter v set storage default, alter w type varchar; table modes
create table bad (a int storage external)
create type mood as enum (); create table bad (a mood storage main)
create table bad (a text storage nowhere)
alter table s alter c set storage main
reindex database
reindex system
create unlogged table u (a int generated always as identity (logged), b int generated always as identity); select relname, relpersistence from pg_class where relkind = 'S' order by 1
create role outsider
select a, b, pg_has_role(a, b, 'member') from unnest('{postgres,pg_monitor,pg_read_all_stats,outsider}'::name[]) a, unnest('{pg_monitor,pg_read_all_stats,outsider}'::name[]) b order by 1, 2
drop role outsider
create view operands as select (a and b) in (false) c, (a and b) = any(array[false]) d, (a and b) between false and false e, (a and b) in (select false) f, (a is distinct from b) is null g, (array(select 1))[1] h, json('1') from (values (false, true)) v(a, b)
table operands
