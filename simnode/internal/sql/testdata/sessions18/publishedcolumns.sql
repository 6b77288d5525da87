-- A replica identity can't have a generated column that the publication leaves out.
create table t (n int, g int generated always as (n + 1) stored); alter table t replica identity full; create publication sent for table t

update t set n = 1

delete from t

alter table t add primary key (n), replica identity default; update t set n = 1

drop publication sent
