-- hstore and NULL records.
create extension hstore; create table t (a int)

select hstore(null::record)

select populate_record(null::record, 'a=>1')

select populate_record(null::record, null::hstore)

select populate_record(1, 'a=>1')

select hstore(null::t)

select hstore(q) from (select 1) x left join (select 1 a) q on false
