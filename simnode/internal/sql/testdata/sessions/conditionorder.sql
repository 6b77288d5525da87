-- The cheapest condition is checked first, so it keeps rows from one that would fail.
create type shade as enum ('light', 'dark');
create table facts (id int primary key, kind text, value text, doc jsonb, parts int, tone shade);
create index on facts (parts, tone);
insert into facts values (1, 'number', '5', '[1]', 1, 'light'), (2, 'word', 'five', '{}', 0, 'dark')

select id from facts where value::int > 1 and kind = 'number'

select id from facts where 10 / parts > 1 and parts <> 0

select id from facts where jsonb_array_length(doc) > 0 and kind in ('number', 'list')

select id from facts where value::int > 1 and value ~ '^\d+$'

select id from facts where (doc ->> 0)::int / parts = 1 and jsonb_typeof(doc) = 'array'

select id from facts where exists (select from jsonb_array_elements(doc)) and jsonb_typeof(doc) = 'array'

select id from facts where 10 / parts > 1 and parts <> 1 - abs(-1) * 1

-- Conditions of the same cost keep their order, and a dearer one protects nothing.
select id from facts where jsonb_array_length(doc) > 0 and jsonb_typeof(doc) = 'array'

select id from facts where length(upper(lower(kind))) > 4 and 10 / parts > 1

select a.id from facts a join facts b on a.value::int > 1 where a.kind = 'number'

select a.id, b.id from facts a left join facts b on b.value::int > a.id and b.kind = 'number' order by 1

select max(id) from facts where value::int > 1 and kind = 'number'

update facts set parts = parts where value::int > 1 and kind = 'number'

delete from facts f using facts g where f.value::int > 100 and f.kind = 'number' and f.id = g.id

-- A function costs 100 operators unless it says otherwise.
create function counted(text) returns boolean language plpgsql as $$ begin return $1::int > 0; end $$

select id from facts where counted(value) and length(upper(lower(kind))) > 4

alter function counted cost 1

select id from facts where counted(value) and length(upper(lower(kind))) > 4

-- A condition that reads no row is checked once, before the keys of an index are computed.
select id from facts where value::int > 1 and false

select count(*) from facts where value::int > 1 and now() < '2000-01-01'

select id from facts where value::int > 1 and exists (select from facts where id = 9)

prepare by_tone(text, text) as select id from facts where tone = $1::shade and parts = 1 and $2 in ('tone', 'all')

execute by_tone('large', 'size')

execute by_tone('light', 'tone')

execute by_tone('large', 'tone')

select id, (select count(*) from facts f where f.id = o.value::int and o.kind = 'number') from facts o order by 1

-- A condition of HAVING on the groups alone keeps rows from the aggregates.
select kind, sum(value::int) from facts group by kind having kind = 'number'

select kind from facts group by kind having 10 / sum(parts) > 1 and sum(parts) > 0

select kind, count(*) from facts group by rollup (kind) having kind is null

select count(*) from facts having false

-- Policies and the condition of a view come first, whatever they cost.
create view numbers with (security_barrier) as select * from facts where length(upper(lower(kind))) > 4

update numbers set parts = parts where 10 / parts > 1

create role counter; grant all on facts to counter; alter table facts enable row level security;
create policy long_kinds on facts using (length(upper(lower(kind))) > 4 and id in (select generate_series(1, 500)));
set role counter

select id from facts where 10 / parts > 1

update facts set parts = parts where 10 / parts > 1

delete from facts f using (values (1), (2)) v (id) where 10 / parts > 100 and f.id = v.id

reset role; drop owned by counter; drop role counter
