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
