create table docs (id int primary key, body xml not null default '<empty/>', parts xml[]);
create function accepts(t text) returns text language plpgsql as $$
begin return t::xml::text = t; exception when others then return sqlstate; end $$

insert into docs values (1, '<a b="1">ä &amp; c</a>', array['<x/>', 'y z']::xml[]), (2, default, null), (3, e'<?xml version="1.0" encoding="UTF-8"?>\n<a/>', '{}'),
  (4, '<?xml version=''1.1'' encoding="latin1" standalone=''no'' ?> <a/>', null), (5, e'\n\n<a/>', null), (6, '', null)

select *, body::text, body::varchar(5), body::char(3), to_json(body), to_jsonb(parts), format('%s', body), pg_typeof(body) from docs order by id

select t, accepts(t) from unnest(array['text', '<a/><b/>', 'a<b/>c', '<a>', '</a>', '<a></b>', '<a></A>', '<a></a >', '<a', '<', '>', '<>', '< a/>', '<1/>',
  '<a b/>', '<a b=c/>', '<a b="1" b="2"/>', '<a b="1"c="2"/>', '<a b = "''" c=''">''/>', '<a b="<"/>', '<a b="&"/>', '<a b="]]>"/>', '&', '&amp', '&nbsp;', '&lt;&#65;&#x41;',
  '&#0;', '&#1;', '&#x110000;', e'\x01', e'<!--\x01-->', ']]>', '<![CDATA[<&]]>', '<![CDATA[', '<!-- a -->', '<!-- a -- b -->', '<!-- a --->', '<!--', '<?pi a?>', '<?pi',
  '<?xml-stylesheet a?>', '<?xml?>', '<?xml', '<?XML version="1.0"?>', '<?xml version="1.0"?>', ' <?xml version="1.0"?><a/>', '<a/><?xml version="1.0"?>',
  '<?xml encoding="UTF-8"?><a/>', '<?xml version="1.0" standalone="maybe"?><a/>', '<?xml version="1.0" encoding="UTF-16"?><a/>', '<p:a/>', '<p:a xmlns:p="u"></p:a>',
  '<p:a></q:a>', '<a p:b="1" q:b="2" xmlns:p="u" xmlns:q="v"/>', '<größe/>', '<名前/>', '<a>😀</a>', e'\ufeff<a/>', '<!DOCTYPE a><a/>', '<!-- c --> <!DOCTYPE a> <a/> <!-- d -->',
  '<!DOCTYPE a>', '<!DOCTYPE a><a/><b/>', '<!DOCTYPE a>text<a/>', '<!DOCTYPE a><a/>text', '<a/><!DOCTYPE a>', 'text<!DOCTYPE a><a/>', '<!DOCTYPE a><!DOCTYPE a><a/>',
  '<!doctype a><a/>', '<!DOCTYPE><a/>', '<!ELEMENT a ANY>', '<!DOCTYPE a [<!ENTITY e "x">]><a>&e;</a>', '<!DOCTYPE a [<!ENTITY e "x">]><a>&f;</a>',
  '<!DOCTYPE a SYSTEM "a.dtd"><a>&f;</a>']) t

select accepts(repeat('<a>', n) || repeat('</a>', n)) from generate_series(256, 257) n

insert into docs values (7, '<a>')

insert into docs values (7, '<a/>'::text)

select xml '<a/>', xml('<b/>'::text), text('<c/>'::xml), '<d/>'::varchar::xml, '<e/>'::char(6)::xml

alter table docs alter body drop default, alter body type text; alter table docs alter body type xml using body::xml; select body from docs order by id

select * from docs where body = '<a/>'

select distinct body from docs

create index on docs (body)

select data_type, udt_name from information_schema.columns where table_name = 'docs' order by ordinal_position
