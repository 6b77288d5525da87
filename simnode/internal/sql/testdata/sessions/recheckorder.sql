-- A row that has changed since the snapshot meets its conditions again in the same order.
create table cells (id int primary key, kind text, value text); insert into cells values (1, 'number', '5'), (2, 'number', '6')

begin; declare c cursor for select id from cells where value::int > 1 and kind = 'number' for update

-- session other
update cells set kind = 'word', value = 'five' where id = 1

-- session
fetch all c; commit
