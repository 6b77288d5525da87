-- A foreign key's action runs as the child's owner. Since version 18, so do the triggers that it queues.
create role fires_owner; create role fires_caller; grant all on schema public to fires_owner, fires_caller;
create table log (n serial, event text, role text); grant all on log, log_n_seq to public;
create function note() returns trigger language plpgsql as $$ begin insert into log (event, role) values (tg_name || ' ' || tg_op, current_user); return coalesce(new, old); end $$;
create table parent (id int primary key); create table child (up int references parent on delete cascade on update set null);
create trigger before_row before update or delete on child for each row execute function note();
create trigger after_row after update or delete on child for each row execute function note();
create trigger before_all before update or delete on child execute function note();
create trigger after_all after update or delete on child execute function note();
create constraint trigger deferred after update or delete on child initially deferred for each row execute function note();
insert into parent values (1), (2), (3); insert into child values (1), (2), (3); alter table child owner to fires_owner; grant all on parent, child to fires_caller

set role fires_caller

delete from parent where id = 1

update parent set id = 4 where id = 2

begin; delete from child where up = 3; set local role fires_owner; commit

reset role; select event, role from log order by n

drop owned by fires_owner, fires_caller cascade; drop role fires_owner, fires_caller
