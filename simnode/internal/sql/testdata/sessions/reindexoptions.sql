create table t (a int primary key)

begin; reindex (concurrently false) table t; reindex (concurrently off) index t_pkey; reindex (concurrently 0) table t; commit

-- The last value counts, and the keyword comes last.
begin; reindex (concurrently, concurrently 'OFF') table t; commit

begin; reindex (concurrently false) table concurrently t

rollback; begin; reindex (concurrently on) table t

rollback; begin; reindex (concurrently false) schema public

rollback
