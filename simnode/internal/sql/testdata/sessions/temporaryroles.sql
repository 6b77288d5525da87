-- ON COMMIT and DISCARD TEMP don't depend on the role that the session has by then.
create role visitor; create temporary table staged (n int) on commit delete rows; create table visits (n int); grant all on visits to visitor

begin; create temporary table scratch (n int) on commit drop; insert into staged values (1); set local role visitor; insert into visits values (1); commit

select count(*), to_regclass('scratch') from staged

set role visitor; discard temp; reset role; select to_regclass('staged')
