-- REINDEX and VACUUM FULL compute the keys of an index with its function as it is now.
create function folded(t text) returns text immutable language plpgsql as 'begin return t; end';
create table words (id int primary key, v text); create unique index words_key on words (folded(v)); insert into words values (1, 'a'), (2, 'A')

create or replace function folded(t text) returns text immutable language plpgsql as 'begin return lower(t); end'

reindex index words_key

reindex table words

reindex schema public

reindex index words_pkey

delete from words where id = 1

reindex table words

insert into words values (3, 'a')

select id from words where folded(v) = 'a'

create or replace function folded(t text) returns text immutable language plpgsql as 'begin return t || t; end'

vacuum full words

insert into words values (3, 'A')

create or replace function folded(t text) returns text immutable language plpgsql as 'begin return t; end'; reindex table words; insert into words values (3, 'a')
