-- With one snapshot for the transaction, a foreign key needs a parent that the snapshot shows and that is still there.
create table p (id int primary key, u int unique, n int); insert into p select i, i from generate_series(1, 9) i;
create table c (p int references p, u int references p (u), late int references p initially deferred)

begin isolation level repeatable read; select 1

-- session other
delete from p where id = 1

-- session
insert into c values (1)

commit

begin isolation level serializable; select 1

-- session other
delete from p where id = 2

-- session
insert into c (u) values (2)

commit

begin isolation level repeatable read; select 1

-- session other
update p set id = 30 where id = 3

-- session
insert into c values (3)

commit

begin isolation level repeatable read; select 1

-- session other
update p set u = 40 where id = 4

-- session
insert into c (u) values (4)

commit

begin isolation level repeatable read; select 1

-- session other
delete from p where id = 5; insert into p values (5)

-- session
insert into c values (5)

commit

begin isolation level repeatable read; select 1

-- session other
delete from p where id = 6

-- session
insert into c (late) values (6)

commit

begin isolation level repeatable read; select 1

-- session other
update p set n = 1 where id = 7

-- session
insert into c values (7, 7, 7)

commit

begin isolation level repeatable read; select 1

-- session other
delete from p where id = 8

-- session
update c set p = 8

commit

begin isolation level repeatable read; select 1

-- session other
insert into p values (10)

-- session
insert into c values (10)

commit

begin isolation level repeatable read; select 1

-- session other
update p set n = 2 where id = 7

-- session
insert into p values (11, 11); insert into c values (11, 11, 11)

commit

begin isolation level read committed; select 1

-- session other
delete from p where id = 9

-- session
insert into c values (9)

commit
