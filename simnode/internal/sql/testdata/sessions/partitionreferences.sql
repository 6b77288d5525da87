-- Foreign keys that lead to a partition.
create table p (k int not null, id int not null, v text) partition by list (k); create table a partition of p for values in (1, 2); create table b partition of p for values in (3)

create table early (id int references a (id))

alter table a add primary key (id); insert into p values (1, 1, 'x'), (2, 2, 'y'), (3, 1, 'z'), (3, 7, 'z'), (1, 3, 'w'), (1, 4, 'w')

create table c (n int, id int references a on update cascade on delete set null); create table d (id int); insert into d values (7)

alter table d add foreign key (id) references a (id)

update d set id = 3; alter table d add foreign key (id) references a (id) deferrable

insert into c values (1, 1), (2, 2), (4, 4)

insert into c values (3, 7)

delete from b where id = 1; table c

update p set id = 11 where id = 1; update a set k = 1 where id = 2; select * from c order by n

-- A row that moves to another partition is deleted from this one.
update p set k = 3 where id = 2; delete from a where id = 4; select * from c order by n

delete from p where id = 3

update p set k = 3 where id = 3

begin; set constraints all deferred; delete from p where id = 3; insert into p values (2, 3, 'again'); commit

begin; set constraints all deferred; delete from p where id = 3; insert into p values (3, 3, 'elsewhere'); commit

truncate p

truncate a

truncate b

drop table a

drop table p

alter table a drop constraint a_pkey

alter table p drop column id

alter table p alter id type text

alter table p alter id type bigint using id + 1

alter table p alter id type bigint; alter table p drop column v; insert into c values (5, 11)

insert into c values (5, 12)

select conrelid::regclass::text, confrelid::regclass::text, conindid::regclass::text, pg_get_constraintdef(oid) from pg_constraint where contype = 'f' order by 1

alter table p detach partition a; delete from a where id = 3

insert into c values (6, 3)

alter table p attach partition a for values in (1, 2); delete from p where id = 3

delete from p where id = 11; select * from c order by n

truncate p cascade; select count(*) from c

drop table p cascade; insert into c values (1, 99)

-- The key of the partition is a part of its parent's.
create table q (k int, id int, primary key (k, id)) partition by list (k); create table q1 partition of q for values in (1); create table q2 partition of q default; create table q3 partition of q for values in (3, 4) partition by list (k); create table q33 partition of q3 for values in (3)

insert into q values (1, 1), (2, 1), (1, 2), (3, 1); create table r (k int, id int, foreign key (id, k) references q1 (id, k) on delete cascade); create table r3 (k int, id int, foreign key (k, id) references q3)

insert into r values (1, 1), (1, 2); insert into r3 values (3, 1)

insert into r values (2, 1)

insert into r3 values (1, 1)

delete from q33

update q set k = 9 where k = 3

delete from q where id = 2; table r

alter table q drop constraint q_pkey

alter table q drop constraint q_pkey cascade; insert into r values (5, 5); insert into r3 values (5, 5)

create unique index whole on q (k, id); create table r4 (k int, id int, foreign key (k, id) references q1 (k, id))

drop index whole

drop index whole cascade; insert into r4 values (8, 8)

-- Within one family.
create table f (k int, id int, up int) partition by list (k); create table f1 partition of f (primary key (id), foreign key (up) references f1 on delete cascade) for values in (1); create table f2 partition of f for values in (2)

alter table f2 add foreign key (up) references f1; insert into f values (1, 1, null), (1, 2, 1), (1, 3, null), (2, 1, 3)

insert into f values (2, 5, 5)

delete from f where k = 1 and id = 1; select * from f order by 1, 2

delete from f1

truncate f

-- An attached table has to meet the foreign keys of its parent.
create table g (k int, up int references f1) partition by list (k); create table g1 (k int, up int); insert into g1 values (1, 1)

alter table g attach partition g1 for values in (1)

insert into f values (1, 1, null); alter table g attach partition g1 for values in (1); delete from f

alter table g detach partition g1; drop table g; delete from f
