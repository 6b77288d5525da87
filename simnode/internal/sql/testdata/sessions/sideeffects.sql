-- The order and number of the writes and triggers of one statement.
create table u (n int primary key); insert into u values (1)

with d as (delete from u) insert into u values (1)

with d as (update u set n = 2) update u set n = 3 returning *

with a as (update u set n = 4), b as (update u set n = 5) select 1 limit 0; table u

with d as (delete from u returning n), i as (insert into u select n + 1 from d) table u; table u

create table log (id serial, what text); create table k (n int references u on delete cascade); insert into u select generate_series(1, 4); insert into k table u

create function note() returns trigger language plpgsql as $$ begin insert into log (what) values (tg_when); return null; end $$

create function gone() returns trigger language plpgsql as $$ begin insert into log (what) select array_agg(n order by n) from o; return null; end $$

create trigger a before delete on k execute function note(); create trigger b after delete on k referencing old table o execute function gone(); create trigger c after delete on k execute function note()

delete from u where n < 3; with d as (delete from k where n = 3) delete from k where n = 4; table log order by id

create table tree (n int primary key, up int references tree on delete cascade); insert into tree select i, nullif(i / 2, 0) from generate_series(1, 9) i

create trigger b after delete on tree referencing old table o execute function gone(); delete from tree where n = 1; table log order by id

-- ON UPDATE CASCADE leaves no orphans, and passes on another form of the same key.
create table p (n numeric primary key); create table c (i int references p on update cascade, n numeric references p on update cascade); insert into p values (1), (7); insert into c values (1, 1)

update p set n = 2.4 where n = 1

update p set n = 1e20 where n = 1

update p set n = 1e20 where n = 7

update p set n = 1.00 where n = 1; table c

-- A row that may be missing cannot be locked.
select from u left join k using (n) for update

select from u left join k using (n) for update of u

select from u left join k using (n) where k.n in (6, 7) for update
