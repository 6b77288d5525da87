-- The scale of a whole power follows its size.
select power(10::numeric, -18), 10::numeric ^ 18, 2::numeric ^ 10, 0.5 ^ 100, 10.0 ^ -1000, 0.1 ^ 2000

select b, e, b ^ e from unnest('{0, 0.001, 0.1, 0.5, 1, 1.05, -2, 7, 10, 10.00, 100, 1000, 9999.9999, 1e6, 123456789.123}'::numeric[]) b, unnest('{-30, -7, -1, 0, 1, 2, 3.0, 5, 18}'::numeric[]) e where b <> 0 or e >= 0 order by 1, 2, scale(b)

create table amounts (n int, units numeric generated always as (power(10::numeric, n)) stored check (units > 0)); create index on amounts ((10::numeric ^ n)); insert into amounts values (-18), (-19); table amounts
