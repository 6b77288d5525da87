-- A new column's NOT NULL takes its name before the checks of the same command.
create table t (a int); alter table t add b int not null, add constraint t_b_not_null check (b > 0)

create table u (b int not null, constraint u_b_not_null check (b > 0)); select conname, contype from pg_constraint where conrelid = 'u'::regclass order by 1

-- A parent's column keeps its type if a partition has its own NOT NULL beside the parent's.
create table p (k int, v int not null) partition by list (k); create table p1 (k int, v int not null); alter table p attach partition p1 default; alter table p alter v type int8

create table q (k int, v int) partition by list (k); create table q1 partition of q (v not null) default; alter table q alter v type int8

create table r (k int, v int not null) partition by list (k); create table r1 partition of r (v not null) default

alter table r alter v type int8
