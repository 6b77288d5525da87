-- NEW has no generated values in a BEFORE trigger of PL/pgSQL. UPDATE OF counts a generated column as
-- set if a column that it reads is, or if the table has a BEFORE UPDATE trigger for each row.
create table g (id int primary key, a int, b int generated always as (a + 1) stored, u int, w int); insert into g values (1, 1);
create table fired (n serial, what text);
create function note() returns trigger language plpgsql as $$ begin insert into fired (what) values (concat(tg_name, old, new)); return new; end $$;
create trigger of_b after update of b on g for each row execute function note();
create trigger all_of_b before update of b on g execute function note();
create trigger of_u after update of u on g for each row execute function note();
create function news() returns setof text language sql as 'with d as (delete from fired returning *) select what from d order by n'

update g set w = 1; select news()

update g set a = 2; select news()

update g set b = default; select news()

insert into g values (1) on conflict (id) do update set a = 3; select news()

-- ON CONFLICT and MERGE count all generated columns.
insert into g values (1) on conflict (id) do update set w = 1; select news()

merge into g using (values (1)) v (id) on g.id = v.id when matched and a = 3 then update set u = 1 when matched then update set w = 2; select news()

create trigger early before update of w on g for each row execute function note()

update g set u = 2; select news()

update g set w = 3 returning *; select news()

insert into g values (1) on conflict (id) do update set w = 4 returning *; select news()

merge into g using (values (1)) v (id) on g.id = v.id when matched then update set w = 5; select news()

alter table g disable trigger early; update g set w = 6; select news()

-- A function in C sees the old value.
create trigger same before update on g for each row execute function suppress_redundant_updates_trigger(); update g set a = a
