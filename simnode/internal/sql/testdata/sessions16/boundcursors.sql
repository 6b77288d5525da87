-- A bound cursor gets its name from OPEN, so a function can open it again while it is open.
create function opened() returns text language plpgsql as $$ declare c cursor for select 1; before text := c; begin open c; return coalesce(before, 'null') || ' ' || left(c::text, 8); end $$

begin; select opened(), opened()

fetch c

rollback

create function depth(n int) returns int language plpgsql as $$ declare c cursor for select n; total int := 0; begin for r in c loop total := case when n > 0 then depth(n - 1) + 1 else 0 end; end loop; assert c is null; return total; end $$; select depth(3)

do $$ declare c cursor for select 1; n int; begin fetch c into n; end $$

create function named() returns refcursor language plpgsql as $$ declare c cursor for select 7; begin c := 'mine'; open c; return c; end $$; select named(); fetch mine
