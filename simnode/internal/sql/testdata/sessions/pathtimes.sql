-- The method .datetime() of jsonpath, with and without a template.
create function tried(value text, method text) returns text language plpgsql as $$
begin
	return jsonb_path_query_array(to_jsonb(value), ('$.' || method)::jsonpath)::text
		|| jsonb_path_query_array(to_jsonb(value), ('$.' || method || '.type()')::jsonpath)::text;
exception when others then
	return sqlstate || ' ' || sqlerrm;
end $$

select value, tried(value, 'datetime()') from unnest(array[
	'2020-01-02', '2020-1-2', '20-01-02', '2020-01-02 ', ' 2020-01-02', '2020-02-30', '2020/01/02', '0001-01-01', '0000-01-01', '12020-01-02',
	'03:04:05', '3:4:5', '03:04', '24:00:00', '03:04:05.5', '03:04:05.123456', '03:04:05.1234567', '03:04:05+01', '03:04:05 +01', '03:04:05-01:30',
	'03:04:05.25-00:30', '03:04:05+16', '2020-01-02 03:04:05', '2020-01-02T03:04:05', '2020-01-02t03:04:05', '2020-01-02T03:04:05.678',
	'2020-01-02T03:04:05Z', '2020-01-02T03:04:05.678+00:00', '2020-01-02 03:04:05-8', '2020-01-02 03:04:05 +3:10', '2020-01-02 03:04', '', 'now']) value

select value, template, tried(value, 'datetime(' || to_jsonb(template)::text || ')') from (values
	('01/02/20', 'DD/MM/YY'), ('01-02-20', 'DD/MM/YY'), ('01/02', 'DD/MM/YY'), ('01/02/20 x', 'DD/MM/YY'), ('01/02/20  ', 'DD/MM/YY'),
	('20200102', 'YYYYMMDD'), ('2020', 'YYYY'), ('2 Jan 2020', 'DD Mon YYYY'), ('2  Jan 2020', 'DD Mon YYYY'), ('44 BC', 'YYYY BC'),
	('3:04 pm', 'HH12:MI am'), ('13:04 pm', 'HH12:MI am'), ('03:04 -05:20', 'HH24:MI TZH:TZM'), ('03:04 05', 'HH24:MI TZH'), ('5.678', 'SS.FF2'),
	('2020-01-02 3', 'YYYY-MM-DD HH24'), ('0044-03-15 3 +1 BC', 'YYYY-MM-DD HH24 TZH BC'), ('2020-01-02T3', 'YYYY-MM-DD"T"HH24'),
	('2020-01-02t3', 'YYYY-MM-DD"T"HH24'), ('2020-01-02T3', 'YYYY-MM-DDTHH24'), ('2020_01', 'YYYY_MM'), ('2020 +01', 'YYYY TZH'), ('+01', 'TZH'),
	('-', '-'), ('', ''), ('3 UTC', 'HH24 TZ'), ('2020-13', 'YYYY-MM'), ('x', 'YYYY'), ('2020 10', 'IYYY IW'), ('3600', 'SSSS')) v (value, template)

select jsonb_path_query_array('["01.02.2020", "02.01.2020", "soon"]', '$[*] ? (@.datetime("DD.MM.YYYY") > "2020-01-15".datetime())')

select jsonb_path_query('"2020_01"', '$.datetime("YYYY_MM")', silent => true)
