-- A new column's NOT NULL takes its name before the checks of the same command.
create table t (a int); alter table t add b int not null, add constraint t_b_not_null check (b > 0)

create table u (b int not null, constraint u_b_not_null check (b > 0)); select conname, contype from pg_constraint where conrelid = 'u'::regclass order by 1
