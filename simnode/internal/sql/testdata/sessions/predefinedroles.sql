-- Row-level security applies to PostgreSQL's own roles too.
create table notes (id int, open bool); insert into notes values (1, true), (2, false), (3, false);
alter table notes enable row level security; create policy anyone on notes using (open)

begin; set local role pg_read_all_data; select id from notes; select row_security_active('notes'); rollback

create policy readers on notes to pg_read_all_data using (id = 2)

begin; set local role pg_read_all_data; select id from notes; rollback

begin; set local role pg_write_all_data; insert into notes values (4, false)

rollback
