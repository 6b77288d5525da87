-- SET TIME ZONE takes an interval, which counts east of UTC.
set time zone interval '+00:00' hour to minute; show timezone; select '2020-01-01 12:00 UTC'::timestamptz

set time zone interval '-08:00' hour to minute; show timezone; select '2020-01-01 12:00 UTC'::timestamptz

set time zone interval '+05:30' hour to minute; show timezone; select '2020-01-01 12:00 UTC'::timestamptz, to_char(now(), 'TZ OF')

set time zone interval '-00:30' hour to minute; show timezone

set time zone interval '2' hour; show timezone

set time zone interval '2:45' hour; show timezone

set time zone interval '90 minutes'; show timezone

set time zone interval '3'; show timezone; select '2020-01-01 12:00 UTC'::timestamptz

set time zone interval(0) '01:02:03.6'; show timezone

set time zone interval 'PT3H'; show timezone

set time zone interval '1 day'

set time zone interval '1 month'

set time zone interval '200 hours'

set time zone interval 'nonsense'

set time zone interval '1' day

set timezone = 'interval ''+02:00'''; show timezone

set timezone = 'INTERVAL  ''-3 hours'''; show timezone

set timezone = 'interval ''nonsense'''

set timezone = 'interval 2'

select set_config('timezone', 'interval ''4 hours''', false)

begin; set local time zone interval '-01:00' hour to minute; show timezone; commit; show timezone

create function zone() returns text language sql set time zone interval '+09:00' hour to minute as $$ select current_setting('timezone') $$

select zone(), proconfig from pg_proc where proname = 'zone'

set time zone -7; show timezone

set time zone 5.75; show timezone

set time zone '+02:00'; show timezone; select '2020-01-01 12:00 UTC'::timestamptz

set time zone 'UTC+3'; show timezone; select '2020-01-01 12:00 UTC'::timestamptz

set time zone 'gmt-05:30'; show timezone; select '2020-01-01 12:00 UTC'::timestamptz

set time zone 'NaN'
