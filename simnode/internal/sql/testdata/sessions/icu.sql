-- ICU collations in ORDER BY and in comparisons.
create collation numbered (provider = icu, locale = 'en-US-u-kn-true'); create collation if not exists numbered (provider = icu, locale = 'en'); create collation blind (provider = 'icu', locale = 'und-u-ks-level2', deterministic = false); create collation plain (provider = icu, locale = 'en-u-ks-level1', deterministic = false)

create collation numbered (provider = icu, locale = 'en')

create collation bad (provider = icu)

create collation bad (provider = icu, locale = 'en', speed = 1)

create table words (id serial primary key, w varchar(9)); create index on words (w); create index on words (w collate "C"); insert into words (w) select unnest('{rc10,rc2,RC2,rc02,rc.1,rc-1,rc_1,"rc 1",1.10,1.9,0,00,"",é,e,E,f,Z,NULL}'::text[])

select w from words order by w collate numbered

select w from words order by w collate "en-x-icu" desc limit 12

select id from words order by 'v' || w collate public.numbered, id

select array_agg(w order by w collate numbered), string_agg(w, ' ' order by w collate "und-x-icu") from words

select id, rank() over (order by w collate blind), dense_rank() over (order by w collate plain) from words order by id

select w, count(*) from words group by w order by w collate numbered

select id from words where w collate numbered between 'rc2' and 'rc10' order by id

-- arg Rc2
select id from words where w = $1 collate blind order by id

select 'é' = 'E' collate plain, 'é' = 'E' collate blind, 'a2' collate numbered < 'a10' collate numbered, 'a1' = 'a01' collate numbered, null < 'a' collate numbered

select 'a' collate numbered < 'b' collate blind

select 'a' collate numbered < 'b' collate "C"

select id < w collate numbered from words

select id from words order by id collate numbered

create function newer(a text, b text) returns bool language plpgsql as $$ begin return (a collate numbered) > (b collate numbered); end $$; select newer('rc10', 'rc9')

drop collation numbered; create collation numbered (provider = icu, locale = 'en'); select 'rc10' > 'rc9' collate numbered, 'numbered'::regcollation

comment on collation blind is 'no case'; alter collation blind owner to current_user; select collname, collprovider, collisdeterministic, collencoding, collcollate, colliculocale, obj_description(oid, 'pg_collation') from pg_collation where collnamespace = 'public'::regnamespace order by 1

drop collation nowhere

drop collation if exists nowhere, plain
