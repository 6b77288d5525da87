-- A constant of bits is written back with a type that keeps its length.
create table flags (a bit(3) default '101', b varbit default b'11', c bit default 1::bit, d bit(2)[] default '{10}', check (a <> b'111'))

select pg_get_expr(adbin, adrelid) from pg_attrdef order by adnum

create view masked as select a & b'110' as m from flags

select pg_get_viewdef('masked'), pg_get_constraintdef(oid) from pg_constraint where conname = 'flags_a_check'
