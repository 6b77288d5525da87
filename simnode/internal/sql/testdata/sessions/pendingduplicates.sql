-- A deferred unique key has a pending event if a row had a duplicate when it was written.
create table t (a int unique deferrable initially deferred); insert into t values (1), (2)

begin; update t set a = 3 - a; alter table t add x int

rollback; begin; update t set a = a + 1; create index on t (a)

rollback; begin; insert into t values (1); delete from t where a = 1; alter table t add x int

rollback; begin; insert into t values (7); update t set a = a + 10; alter table t add x int

rollback; begin; update t set a = 3 - a; set constraints all immediate; alter table t add x int; commit
