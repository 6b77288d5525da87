-- The first check of a foreign key is a query of the current role, so forced policies apply to it.
create role keys_owner; create role keys_other; grant all on schema public to keys_owner, keys_other; set role keys_owner;
create table parent (id int primary key, tenant int); create table child (up int, tenant int); create table open (up int);
create policy own on parent using (tenant = current_setting('keys.tenant')::int); create policy own on child using (tenant = current_setting('keys.tenant')::int);
alter table parent enable row level security; alter table child enable row level security; grant select, references on parent to keys_other

begin; alter table child add foreign key (up) references parent; rollback

alter table parent force row level security; alter table child force row level security

alter table child add foreign key (up) references parent

alter table open add foreign key (up) references parent

alter table open add constraint later foreign key (up) references parent not valid

alter table open validate constraint later

-- These forms check no rows.
create table fresh (up int references parent); alter table open add other int references parent

alter table open add third int default null references parent

set keys.tenant = 1; insert into parent values (1, 1); insert into child values (1, 1); set keys.tenant = 2; insert into parent values (2, 2);
insert into child values (9, 2); insert into open values (1)

alter table open validate constraint later

alter table child add foreign key (up) references parent

set keys.tenant = 1; alter table open validate constraint later

-- A hidden child isn't checked.
alter table child add foreign key (up) references parent

set row_security = off; alter table open add foreign key (up) references parent

create table parted (up int) partition by list (up); create table part partition of parted default; insert into parted values (2)

alter table parted add foreign key (up) references parent

-- A role that doesn't own the parent checks each row as that owner, without policies.
set role keys_other; create table theirs (up int); insert into theirs values (2); alter table theirs add foreign key (up) references parent

reset role; drop owned by keys_owner, keys_other cascade; drop role keys_owner, keys_other
