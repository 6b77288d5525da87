-- Integers cast to and from bytea.
select 1::int2::bytea, (-2)::bytea, 9223372036854775807::bytea, bytea(7), array[1, 2]::bytea[]

select '\xff'::bytea::int2, '\xffff'::bytea::int2, ''::bytea::int, '\x80000000'::bytea::int, int8('\x8000000000000000'::bytea), '\xffffffff'::bytea::int8

select '\x000001'::bytea::int2

create domain id as int; create table t (n id, b bytea generated always as (n::bytea) stored); insert into t values (258); table t

create table u (b bytea); insert into u values (1)

select 1.0::bytea

select length(array_to_tsvector(array[repeat('a', 2047)]))
