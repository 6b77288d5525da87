-- ON CONFLICT may name an index's operator class by another name.
create table t (a varchar(10) unique, b text, c varchar(10), d cidr unique);
create unique index on t (b text_pattern_ops); create unique index on t (c varchar_pattern_ops)

insert into t (a) values ('a'), ('a') on conflict (a varchar_ops) do nothing

insert into t (b) values ('b'), ('b') on conflict (b varchar_pattern_ops) do nothing

insert into t (c) values ('c'), ('c') on conflict (c text_pattern_ops) do nothing

insert into t (d) values ('10/8'), ('10/8') on conflict (d cidr_ops) do nothing

insert into t (a) values ('a') on conflict (a varchar_pattern_ops) do nothing
