-- A record variable clashes with a table's name before a star, even if nothing is assigned to it yet.
create table t (id int); insert into t values (1)

do $$ declare r record; begin for r in select r.* from t r loop end loop; end $$

do $$ declare t record; begin perform count(t.*) from t; end $$

do $$ declare r t; begin select r.* into r from t r; end $$

do $$ declare t int; begin perform t.* from t; end $$

do $$ #variable_conflict use_column
declare r record; begin select r.* into r from t r; assert r.id = 1; end $$
