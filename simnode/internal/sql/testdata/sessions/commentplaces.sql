-- PostgreSQL takes a comment wherever it takes a space. The grammar's library doesn't, in two places.
select x from (values (1), (null)) v (x) where x is null or x not /* é */ in (2) order by x nulls -- a line
first

select '2020-01-01'::timestamp with /* a */ /* b */ time zone, 1 not/**/between 2 and 3, 'a' not --
like 'b'

select * from unnest(array[7]) with /**/ ordinality

select 'a' -- one part
'b' -- another

select 'a'
-- between the parts
'b', '-- none'

select 'a' /* no line comment */
'b'

select U&'d!0061t' /**/ uescape /**/ '!'

select 1 not /* é */ in (2) nosuch nosuch
