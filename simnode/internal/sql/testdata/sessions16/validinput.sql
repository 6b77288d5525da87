-- Only the violation of a domain's check makes an input invalid. Another error of the check is raised.
create domain divisor as int check (10 / value > 1); select pg_input_is_valid('2', 'divisor'), pg_input_is_valid('20', 'divisor'), pg_input_is_valid('x', 'divisor')

select pg_input_is_valid('0', 'divisor')

select pg_input_is_valid('{0}', 'divisor[]')

select '+infinity'::timestamptz, '+infinity'::date

select name, default_version from pg_available_extensions where name ~ '^(amcheck|btree_gi..?|citext|fuzzy.*|hstore|ltree|old_snapshot|pageinspect|pg_(buffercache|freespacemap|stat_statements|trgm|walinspect)|pgcrypto)$' order by 1

create extension citext version '1.6'; alter extension citext update; create extension fuzzystrmatch; select extname, extversion from pg_extension order by 1
