-- No query reads a GIN or GiST index, so its table takes rows even if the simulator can't compute the keys.
create table t (body text, doc xml); insert into t values ('a', '<a>b</a>')

create index on t using gin (to_tsvector('greek', body))

create index on t using gin ((xpath('/a/text()', doc)::text[]))

create index on t using gist (to_tsvector('arabic', body))

insert into t values ('b', '<a>c</a>'); update t set body = 'c' where body = 'a'; select body from t order by 1

create table u (n int); create index on u using gin ((array[1 / n]))

insert into u values (0)
