-- Version 17 refuses some input that 15 takes.
select interval '1 day 2 hours ago', interval '@ 1 day', interval 'P1D', interval '1 day 02:00'

select interval '1 day ago 2 hours'

select interval '1 day day'

select interval 'day 1 hour'

select interval '1 day ago ago' day

select make_interval(years => 178956971)

select make_interval(weeks => 306783379)

select make_interval(secs => 1e18)

select make_interval(hours => 2147483647, secs => 9e12)

select make_interval(178956970, 7, 1, 1, 1, 1, 1.5)

create table t (n int); create unique index loose on t (n) nulls not distinct; alter table t add primary key using index loose
