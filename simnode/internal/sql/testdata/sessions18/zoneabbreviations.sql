-- An abbreviation of the session's zone comes before the general one.
create view readings as select '2024-01-01 12:00 IST'::text::timestamptz a, '2024-07-01 12:00 cst'::text::timestamptz b, '2024-07-01 12:00 PST'::text::timestamptz c, '2024-07-01 12:00 IST'::text::timetz d

table readings

set timezone = 'Asia/Kolkata'; table readings; select timestamp '2024-01-01 12:00' at time zone 'IST', timestamptz '2024-01-01 12:00Z' at time zone 'ist', make_timestamptz(2024, 1, 1, 12, 0, 0, 'IST'), date_trunc('day', timestamptz '2024-01-01 19:00Z', 'IST')

set timezone = 'Asia/Shanghai'; table readings

set timezone = 'Europe/Dublin'; table readings

set timezone = 'Asia/Manila'; table readings; select timestamptz 'Jan 8 2024 4:05 pm', timestamptz '1800-01-01 00:00 LMT'
