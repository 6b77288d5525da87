-- The columns of a query keep their domains in a function.
create type pair as (x int, y int); create domain d as int check (value > 0); create domain short as varchar(3); create domain dp as pair; create domain ds as int[]; create domain yes as bool

create table t (a d, b short, c dp, e ds, f yes); insert into t values (1, 'abc', '(1,2)', '{3}', true)

create function looped() returns setof t language plpgsql as $$ declare r record; begin for r in table t loop return next r; end loop; end $$; select * from looped()

create function whole() returns setof t language plpgsql as $$ begin return query table t; return query execute 'table t'; end $$; select * from whole()

create function single() returns setof d language plpgsql as $$ begin return query select a from t; end $$; select single()

create function based() returns setof int language plpgsql as $$ begin return query select a from t; end $$

select based()

create function mixed() returns table (p int, q int, r int, s int) language plpgsql as $$ begin return query select a::int, coalesce(a, 0), a + 0, max(a) over () from t; end $$; select * from mixed()

create function fields() returns text language plpgsql as $$ declare r record; begin select * into r from t; r.e[2] := 4; if r.f then r.a := r.a + 1; end if; return concat_ws(' ', pg_typeof(r.a), r, to_json(r), (r.c).y, r.e[1], r.b || 'x'); end $$; select fields()

do $$ declare r record; begin select * into r from t; r.a := 0; end $$

do $$ declare r record; begin select * into r from t; r.c.x := 5; assert (r.c).x = 5; end $$

create function plain() returns table (a bigint, b text, c pair, e int[], f bool) language sql as 'table t'; select * from plain()

create function anonymous() returns record language sql as 'select a, b from t'; select anonymous(), * from anonymous() x (a d, b short)

select * from anonymous() x (a int, b text)

do $$ declare r t; p pair; begin select * into r from t; select a, a into p from t; assert r.a = p.y; end $$
