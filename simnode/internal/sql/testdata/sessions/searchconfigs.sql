-- Text search configurations and dictionaries of users.
create extension unaccent; create schema s; create text search configuration s.plain (copy = pg_catalog.french)

create text search configuration s.plain (copy = simple)

alter text search configuration s.plain alter mapping for word, hword, hword_part with unaccent, french_stem

select to_tsvector('s.plain', 'Les Hôtels de la mer'), to_tsquery('s.plain', 'hôtel:*'), ts_headline('s.plain', 'Un Hôtel', 'hotel'), 's.plain'::regconfig

select 'plain'::regconfig

create text search dictionary stops (template = pg_catalog.simple, stopwords = english, accept = false)

create text search dictionary stems (template = snowball, language = english)

select d, w, ts_lexize(d::regdictionary, w) from unnest('{stops,stems,simple,english_stem,unaccent}'::text[]) d, unnest('{The,Cats,Été}'::text[]) w order by 1, 2

create text search dictionary bad (template = snowball)

create text search dictionary bad (template = nothing)

create text search dictionary bad (stopwords = english)

create text search dictionary bad (template = simple, color = red)

create text search configuration bad (copy = nothing)

create text search configuration bad (copy = simple, parser = default)

create text search configuration few (parser = pg_catalog."default")

create function only_kind(kind text) returns tsvector language plpgsql as $$ declare v tsvector; begin execute 'alter text search configuration few add mapping for ' || kind || ' with simple'; execute 'select to_tsvector(''few'', $1)' into v using ('cat été b52 a@b.example http://b.example/x 1e5 1.2.3 up-to thé-b2 thé-vert <b> /usr/x 1.5 -3 4 &amp;'); execute 'alter text search configuration few drop mapping for ' || kind; return v; end $$

select alias, only_kind(alias) from ts_token_type('default') where alias <> 'blank' order by 1

alter text search configuration few add mapping for asciiword with stops, stems

alter text search configuration few add mapping for asciiword with simple

alter text search configuration few add mapping for nothing with simple

alter text search configuration few drop mapping for url

alter text search configuration few drop mapping if exists for url

select to_tsvector('few', 'dogs 12 the cats'), phraseto_tsquery('few', 'dogs 12 the cats')

drop text search dictionary stems

alter text search configuration few alter mapping replace stems with simple; drop text search dictionary stems; alter text search dictionary stops (stopwords)

select to_tsvector('few', 'dogs 12 the cats'); select dictinitoption from pg_ts_dict where dictname = 'stops'

select cfgname, maptokentype, mapseqno, dictname, mapdict::regdictionary from pg_ts_config c join pg_ts_config_map on mapcfg = c.oid join pg_ts_dict d on d.oid = mapdict where cfgname in ('few', 'plain') order by 1, 2, 3

comment on text search configuration few is 'words'; select obj_description('few'::regconfig, 'pg_ts_config')

create table doc (body text, c regconfig default 'few', kept tsvector, v tsvector generated always as (to_tsvector('s.plain', body)) stored)

create trigger keep before insert on doc for each row execute function tsvector_update_trigger(kept, 'public.few', body)

create function words(text) returns tsvector immutable language sql as $$ select to_tsvector('public.few', $1) $$

create index found on doc using gin (to_tsvector('s.plain', body)); create index on doc using gin (words(body)); create view seen as select to_tsvector('s.plain', body) from doc

alter text search configuration s.plain rename to bare; alter text search configuration s.bare set schema public

insert into doc values ('Grands Hôtels'); select body, kept, v, to_tsvector(c, body) from doc where to_tsvector('bare', body) @@ 'hotel'; table seen

select pg_get_indexdef('found'::regclass)

drop text search configuration bare

drop extension unaccent cascade; select to_regclass('found'), to_regclass('seen')

drop text search configuration if exists bare

create role reader; grant usage on schema public to reader; set role reader

alter text search configuration few drop mapping for asciiword

reset role; drop owned by reader; drop role reader
