-- A function that the simulator lacks doesn't fail a statement in which no row reaches it.
create table docs (id int primary key, body xml, raw text, title text)

update docs set title = (xpath('/a/title/text()', body))[1]::text

update docs set title = (xpath('/n:a', raw::xml, array[array['n', 'u']]))[1]::text where xpath_exists('/a', body) and xml_is_well_formed(raw)

update docs set title = (xpath('/a/text()', '<a>b</a>'))[1]::text

do $$ begin update docs set title = (xpath('/a/text()', '<a>b</a>'))[1]::text; end $$

insert into docs (id, title) select id + 1, unnest(xpath('/a', body))::text from docs

delete from docs where xmlexists('/a' passing body)

select d.id, k.* from docs d, pg_get_object_address('table', array[d.title], '{}') k

create view titles as select id, xpath('/a', body)::text as title from docs; select * from titles

alter table docs alter raw type text[] using xpath('/a', body)::text[]

insert into docs (id) values (1); update docs set title = (xpath('/a', body))[1]::text returning title

select case when id > 1 then xpath('/a', '<a/>'::xml)::text end from docs

update docs set title = xpath(1, 2)
