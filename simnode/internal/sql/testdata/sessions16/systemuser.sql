-- SYSTEM_USER is a reserved word, and NULL after a login without a password.
select system_user, pg_typeof(system_user), "system_user"(), 1 system_user

create table t (who text default system_user, "system_user" int check ("system_user" > 0)); create index on t ("system_user");
create view v as select system_user, "system_user" n from t; insert into t ("system_user") values (1); table v

alter table t rename who to whom; table v

select pg_get_viewdef('v'), pg_get_expr(adbin, adrelid) from pg_attrdef

alter table t add system_user text
