-- No logged table refers to an unlogged one.
create table parents (id int primary key, up int references parents); create table children (p int constraint fk references parents)

alter table parents set unlogged

alter table children set unlogged

alter table parents set unlogged

alter table children set logged

alter table parents set logged; alter table children set logged

alter table children drop constraint fk; alter table parents set unlogged

select relname, relpersistence from pg_class where relname in ('parents', 'children') order by 1
