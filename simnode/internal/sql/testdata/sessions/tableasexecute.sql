create table source (a int, b text); insert into source values (1, 'x'), (2, 'y')

prepare above (int) as select * from source where a > $1; prepare wipe as delete from source returning *

create table copied (n) as execute above (0 + 1)

table copied

create table if not exists copied as execute above (0)

create table hollow as execute above (0) with no data; table hollow

create table bad as execute above

create table bad as execute wipe

create table bad as execute nowhere

do $$ begin execute 'create table inner_copy as execute above (0)'; end $$; select count(*) from inner_copy
