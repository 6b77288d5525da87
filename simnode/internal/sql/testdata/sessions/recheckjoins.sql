-- A locking query locks all its rows of a join, and then checks their new versions together. A cursor
-- takes its snapshot before the other session commits, as a query that waits does.
create table acc (id int primary key, v int); create table hold (id int primary key, acc int references acc on update cascade, n int);
create table cap (id int primary key, most int);
insert into acc values (1, 9), (2, 9); insert into hold values (1, 1, 9), (2, 1, 8), (3, 2, 9); insert into cap values (1, 9), (2, 9)

begin; declare c cursor for select * from acc join hold on hold.acc = acc.id where acc.v >= hold.n for update

-- session other
update acc set v = v - 2; update hold set n = n - 2

-- session
-- unordered
fetch all c

commit; begin; declare c cursor for select * from hold join acc on hold.acc = acc.id where acc.v >= hold.n order by hold.id for share

-- session other
update acc set v = v + 2; update hold set n = n + 2 * id

-- session
fetch all c; commit; update hold set n = 9

-- Each pair is found by its old versions, also after an earlier pair has locked one of its rows.
begin; declare c cursor for select * from acc, hold where acc.v >= hold.n for update

-- session other
update acc set v = 7; update hold set n = 7

-- session
-- unordered
fetch all c

commit; begin; declare c cursor for select * from acc join hold on acc.v = hold.n join cap on cap.most > acc.v for no key update

-- session other
update acc set v = 20; update hold set n = 20; update cap set most = 20 + id - 1

-- session
-- unordered
fetch all c

commit; begin; declare c cursor for select * from acc a join acc b on a.v = b.v for update

-- session other
update acc set v = 30

-- session
-- unordered
fetch all c

commit; begin; declare c cursor for select * from acc join hold on hold.acc = acc.id for update

-- session other
update acc set id = id + 10

-- session
-- unordered
fetch all c

-- A row that no longer meets the condition of an outer join loses its partner.
commit; begin; declare c cursor for select * from hold left join acc on hold.acc = acc.id left join cap on cap.id = acc.id - 10 for update of hold

-- session other
update hold set acc = 12, n = 1

-- session
-- unordered
fetch all c

commit; begin; declare c cursor for select * from acc right join hold on hold.acc = acc.id where acc.id is not distinct from 12 order by hold.id for update of hold

-- session other
update hold set acc = 11 where id = 2

-- session
fetch all c; commit

create view held as select acc.id, v, n from acc join hold on hold.acc = acc.id where v > n

begin; declare c cursor for with l as (select * from held for update) select * from l order by 1, 3

-- session other
update acc set v = 0; update hold set n = -id

-- session
fetch all c; commit
