-- What health checks ask of a primary.
select pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn(), coalesce(extract(epoch from now() - pg_last_xact_replay_timestamp()), 0)

create table mark as select pg_current_wal_lsn() as lsn

select pg_wal_lsn_diff(pg_current_wal_insert_lsn(), lsn) > 0, pg_current_wal_flush_lsn() > '0/0', pg_wal_lsn_diff('1/0', '0/10') from mark

select pg_is_wal_replay_paused()

select pg_stat_reset(), pg_stat_clear_snapshot(), pg_stat_force_next_flush(), pg_stat_reset_single_table_counters('mark'::regclass)

select pg_reload_conf()

select ssl, version from pg_stat_ssl where pid = pg_backend_pid()

set client_encoding = sql_ascii; show client_encoding; select pg_client_encoding(), 'é', length('é')
