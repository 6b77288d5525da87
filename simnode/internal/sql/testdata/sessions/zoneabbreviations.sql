-- An abbreviation such as MSK has the offset that it had at the instant, or at the local time, that is converted.
select t, t at time zone 'MSK', t at time zone 'Europe/Moscow' from generate_series(timestamptz '2011-03-26 21:00 UTC', '2011-03-27 04:00 UTC', '30 min') t

select t, t at time zone 'MSK' from generate_series(timestamptz '2014-10-25 20:00 UTC', '2014-10-26 03:00 UTC', '30 min') t

select t, t at time zone 'MSK', (t || ' MSK')::timestamptz from generate_series(timestamp '2011-03-27 00:00', '2011-03-27 04:00', '30 min') t

select t, t at time zone 'MSK', (t || ' MSK')::timestamptz from generate_series(timestamp '2014-10-26 00:00', '2014-10-26 03:00', '30 min') t

select t, date_trunc('day', t, 'MSK'), date_trunc('hour', t, 'msk') from generate_series(timestamptz '2011-03-26 19:00 UTC', '2011-03-27 22:00 UTC', '3 hours') t

select t, date_trunc('day', t, 'MSK'), date_trunc('month', t, 'MSK') from generate_series(timestamptz '2014-10-25 19:00 UTC', '2014-10-26 22:00 UTC', '3 hours') t

select h, make_timestamptz(2011, 3, 27, h, 0, 0, 'MSK'), make_timestamptz(2014, 10, 26, h, 0, 0, 'MSK') from generate_series(0, 4) h

select t, t at time zone 'VET' from generate_series(timestamptz '2007-12-09 02:00 UTC', '2007-12-09 09:00 UTC', '30 min') t

select z, t at time zone z from unnest('{VET,YEKT,NOVT,SGT,CLT,ART,MSD,LHDT}'::text[]) z, unnest('{1900-01-01,2011-03-26 21:00,2016-05-01 06:59,2016-05-01 07:00,2100-07-01,infinity}'::timestamptz[]) t order by z, t

select timetz '12:00+00' at time zone 'MSK', timetz '2011-03-27 03:00 MSK', timetz '2011-03-27 01:00 MSK'
