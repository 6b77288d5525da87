-- Functions that make records check the domain of the record and of each field.
create type pair as (x int, y int); create domain rising as pair check ((value).x < (value).y); create domain plus as int not null check (value > 0)

create type box2 as (p plus, r rising, rs rising[]); create domain sure as pair not null

select json_populate_recordset(null::rising, '[{"x": 1, "y": 2}]')

select json_populate_recordset(null::rising, '[{"x": 1, "y": 2}, {"x": 2, "y": 1}]')

select * from json_populate_recordset(null::rising, '[{"x": 2, "y": 1}]')

select * from jsonb_populate_recordset(null::rising, '[{"x": 2, "y": 1}]')

select * from jsonb_populate_recordset(row(1, 2)::rising, '[{"x": 0}, {"x": 5}]')

select * from json_populate_record(null::rising, '{"x": 2, "y": 1}')

select jsonb_populate_record(row(1, 2)::rising, '{"x": 3}')

create domain steep as rising check ((value).y > 10)

select * from json_populate_recordset(null::steep, '[{"x": 20, "y": 11}]')

select * from json_populate_recordset(null::steep, '[{"x": 1, "y": 2}]')

select * from json_populate_record(null::steep, '{"x": 20, "y": 11}')

select * from json_populate_recordset(null::box2, '[{"p": 0}]')

select * from json_populate_recordset(null::box2, '[{}]')

select * from json_populate_recordset(null::box2, '[{"p": 1, "r": {"x": 2, "y": 1}}]')

select * from json_populate_recordset(null::box2, '[{"p": 1, "r": "(2,1)"}]')

select * from json_populate_recordset(null::box2, '[{"p": 1, "rs": [{"x": 2, "y": 1}]}]')

select * from json_populate_record(row(1, row(1, 5), null)::box2, '{"r": {"x": 2}}')

select * from json_populate_record(row(1, row(1, 5), null)::box2, '{"r": {"x": 7}}')

select * from json_to_recordset('[{"p": 0}]') as t(p plus)

select * from jsonb_to_record('{}') as t(p plus)

create extension hstore

select populate_record(null::rising, 'x=>2, y=>1')

select row(1, 2)::rising #= 'x=>3'

select populate_record(null::box2, 'p=>0')

select populate_record(null::box2, 'r=>"(1,2)"')

select populate_record(row(1, 2)::rising, 'x=>0')

-- So do functions of users, and assignments to a variable or to a part of one.
create function plain(x int) returns rising language sql as 'select row(x, 5)'; create function spread(x int) returns setof rising language sql as 'select x, 5'

select plain(1), spread(1), (plain(2)).x

select plain(9)

select * from spread(9)

create function built(x int) returns rising language plpgsql as 'begin return row(x, 5); end'; select * from built(1)

select built(9)

create function absent() returns sure language plpgsql as 'begin return null; end'; select absent()

create function listed(x int) returns setof rising language plpgsql as 'begin return next row(x, 5); return query select x, 7; end'; select * from listed(1)

select listed(6)

do $$ declare r rising; begin r := row(2, 1); end $$

do $$ declare r rising := row(1, 2); begin r.x := 3; end $$

do $$ declare r rising; begin select 2, 1 into r; end $$

do $$ declare r sure := row(1, 2); begin r := null; end $$

do $$ declare b box2 := row(1, row(1, 2), null); begin b.r.x := 3; end $$

create domain ordered as int[] check (value[1] < value[2]); create domain cents as numeric(4, 2)[]

do $$ declare a ordered := '{1,2}'; begin a[2] := 0; end $$

do $$ declare a plus[]; begin a[1] := 0; end $$

create function rounded(n numeric) returns text language plpgsql as 'declare a numeric(4, 2)[]; c cents; begin a[1] := n; c[1] := n; return a::text || c; end'; select rounded(1.234)

select rounded(121)

-- A record must have the columns that a definition list promises.
select * from json_populate_recordset(row(0), '[{"a": "1"}]') q(a text, b text)

select * from jsonb_populate_record(row(0, 0), '{"a": "1"}') q(a text, b text)

select * from jsonb_populate_record(row(0, 7), '{"a": "1"}') q(a int, b int)

select * from coalesce(row(1, 2, 3)) q(a int, b int)

select * from coalesce(row(1, 2)) q(a int, b float8)

select * from coalesce(row(1, 'a'::text)) q(a int, b varchar)

select * from unnest(array[row(1, 2)]) q(a int, b text)

select * from unnest(array[row(1, 2)]) q(a int, b int)

select * from json_each('{}') q(a int, b int)

select to_json(row(q.*, 3)), to_json(q.*) from (select 1 a, 2 b) q
