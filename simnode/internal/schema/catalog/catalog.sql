-- view pg_tables
SELECT nspname, relname, pg_get_userbyid(relowner), CASE WHEN relisshared THEN 'pg_global' END,
       relhasindex, relhasrules, relhastriggers, relrowsecurity
FROM pg_class JOIN pg_namespace home ON home.oid = relnamespace
WHERE relkind IN ('p', 'r')

-- view pg_views
SELECT nspname, relname, pg_get_userbyid(relowner), pg_get_viewdef(pg_class.oid)
FROM pg_class JOIN pg_namespace home ON home.oid = relnamespace
WHERE relkind = 'v'

-- view pg_matviews
SELECT nspname, relname, pg_get_userbyid(relowner), NULL::name, relhasindex, relispopulated, pg_get_viewdef(pg_class.oid)
FROM pg_class JOIN pg_namespace home ON home.oid = relnamespace
WHERE relkind = 'm'

-- view pg_indexes
SELECT nspname, tab.relname, idx.relname, CASE WHEN tab.relisshared THEN 'pg_global' END, pg_get_indexdef(indexrelid)
FROM pg_index
     JOIN pg_class tab ON tab.oid = indrelid
     JOIN pg_class idx ON idx.oid = indexrelid
     JOIN pg_namespace home ON home.oid = tab.relnamespace
WHERE tab.relkind <> 't'

-- view pg_sequences
SELECT nspname, relname, pg_get_userbyid(relowner), seqtypid::regtype, seqstart, seqmin, seqmax, seqincrement, seqcycle, seqcache,
       CASE WHEN has_sequence_privilege(seqrelid, 'usage, select') THEN pg_sequence_last_value(seqrelid) END
FROM pg_class JOIN pg_namespace home ON home.oid = relnamespace JOIN pg_sequence ON seqrelid = pg_class.oid

-- view pg_rules
SELECT NULL::name, NULL::name, NULL::name, NULL::text WHERE false

-- view pg_roles
SELECT r.rolname, r.rolsuper, r.rolinherit, r.rolcreaterole, r.rolcreatedb, r.rolcanlogin, r.rolreplication, r.rolconnlimit,
       repeat('*', 8), r.rolvaliduntil, r.rolbypassrls, (SELECT setconfig FROM pg_db_role_setting WHERE setrole = r.oid AND setdatabase = 0), r.oid
FROM pg_authid r

-- view pg_shadow
SELECT rolname, oid, rolcreatedb, rolsuper, rolreplication, rolbypassrls, secret.rolpassword, rolvaliduntil, rolconfig
FROM pg_roles JOIN (SELECT oid, rolpassword FROM pg_authid) secret USING (oid)
WHERE rolcanlogin

-- view pg_user
SELECT rolname, oid, rolcreatedb, rolsuper, rolreplication, rolbypassrls, rolpassword, rolvaliduntil, rolconfig
FROM pg_roles
WHERE rolcanlogin

-- view pg_group
SELECT rolname, oid, ARRAY(SELECT member FROM pg_auth_members WHERE roleid = pg_roles.oid)
FROM pg_roles
WHERE NOT rolcanlogin

-- view pg_available_extension_versions
SELECT name, version, name IN (SELECT extname FROM pg_extension), superuser, trusted, relocatable, schema, requires, comment
FROM pg_available_extension_versions()

-- view pg_available_extensions
SELECT name, default_version, (SELECT extversion FROM pg_extension WHERE extname = name), comment
FROM pg_available_extensions()

-- view pg_stat_all_tables
SELECT c.oid AS relid, n.nspname AS schemaname, c.relname, 0 AS seq_scan, /*16 NULL::timestamptz AS last_seq_scan, */
       0 AS seq_tup_read, CASE WHEN c.relhasindex THEN 0 END AS idx_scan, /*16 NULL::timestamptz AS last_idx_scan, */
       CASE WHEN c.relhasindex THEN 0 END AS idx_tup_fetch, 0 AS n_tup_ins, 0 AS n_tup_upd, 0 AS n_tup_del, 0 AS n_tup_hot_upd,
       /*16 0 AS n_tup_newpage_upd, */
       pg_stat_get_live_tuples(c.oid) AS n_live_tup, 0 AS n_dead_tup, 0 AS n_mod_since_analyze, 0 AS n_ins_since_vacuum, NULL::timestamptz AS last_vacuum,
       NULL::timestamptz AS last_autovacuum, NULL::timestamptz AS last_analyze, NULL::timestamptz AS last_autoanalyze,
       0 AS vacuum_count, 0 AS autovacuum_count, 0 AS analyze_count, 0 AS autoanalyze_count
       /*18 , 0 AS total_vacuum_time, 0 AS total_autovacuum_time, 0 AS total_analyze_time, 0 AS total_autoanalyze_time */
FROM pg_class c LEFT JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 't', 'm', 'p')

-- view pg_stat_user_tables
SELECT * FROM pg_stat_all_tables WHERE schemaname NOT IN ('pg_catalog', 'information_schema', 'pg_toast')

-- view pg_stat_sys_tables
SELECT * FROM pg_stat_all_tables WHERE schemaname IN ('pg_catalog', 'information_schema', 'pg_toast')

-- view pg_stat_xact_all_tables
SELECT relid, schemaname, relname, seq_scan, seq_tup_read, idx_scan, idx_tup_fetch, n_tup_ins, n_tup_upd, n_tup_del, n_tup_hot_upd
       /*16 , n_tup_newpage_upd */
FROM pg_stat_all_tables

-- view pg_stat_xact_user_tables
SELECT * FROM pg_stat_xact_all_tables WHERE schemaname NOT IN ('pg_catalog', 'information_schema', 'pg_toast')

-- view pg_stat_xact_sys_tables
SELECT * FROM pg_stat_xact_all_tables WHERE schemaname IN ('pg_catalog', 'information_schema', 'pg_toast')

-- view pg_statio_all_tables
SELECT relid, schemaname, relname, 0 AS heap_blks_read, 0 AS heap_blks_hit, idx_scan AS idx_blks_read, idx_scan AS idx_blks_hit,
       NULL::bigint AS toast_blks_read, NULL::bigint AS toast_blks_hit, NULL::bigint AS tidx_blks_read, NULL::bigint AS tidx_blks_hit
FROM pg_stat_all_tables WHERE relid NOT IN (SELECT partrelid FROM pg_partitioned_table)

-- view pg_statio_user_tables
SELECT * FROM pg_statio_all_tables WHERE schemaname NOT IN ('pg_catalog', 'information_schema', 'pg_toast')

-- view pg_statio_sys_tables
SELECT * FROM pg_statio_all_tables WHERE schemaname IN ('pg_catalog', 'information_schema', 'pg_toast')

-- view pg_stat_all_indexes
SELECT indrelid, indexrelid, nspname, tab.relname, idx.relname, 0 AS idx_scan, /*16 NULL::timestamptz AS last_idx_scan, */
       0 AS idx_tup_read, 0 AS idx_tup_fetch
FROM pg_index
     JOIN pg_class tab ON tab.oid = indrelid
     JOIN pg_class idx ON idx.oid = indexrelid
     JOIN pg_namespace home ON home.oid = tab.relnamespace
WHERE tab.relkind <> 'p'

-- view pg_stat_user_indexes
SELECT * FROM pg_stat_all_indexes WHERE schemaname NOT IN ('pg_catalog', 'information_schema', 'pg_toast')

-- view pg_stat_sys_indexes
SELECT * FROM pg_stat_all_indexes WHERE schemaname IN ('pg_catalog', 'information_schema', 'pg_toast')

-- view pg_statio_all_indexes
SELECT relid, indexrelid, schemaname, relname, indexrelname, idx_tup_read AS idx_blks_read, idx_tup_fetch AS idx_blks_hit FROM pg_stat_all_indexes

-- view pg_statio_user_indexes
SELECT * FROM pg_statio_all_indexes WHERE schemaname NOT IN ('pg_catalog', 'information_schema', 'pg_toast')

-- view pg_statio_sys_indexes
SELECT * FROM pg_statio_all_indexes WHERE schemaname IN ('pg_catalog', 'information_schema', 'pg_toast')

-- view pg_statio_all_sequences pg_statio_user_sequences
SELECT c.oid AS relid, n.nspname AS schemaname, c.relname, 0 AS blks_read, 0 AS blks_hit
FROM pg_class c LEFT JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind = 'S'

-- view pg_stat_database_conflicts
SELECT oid AS datid, datname, 0 AS confl_tablespace, 0 AS confl_lock, 0 AS confl_snapshot, 0 AS confl_bufferpin, 0 AS confl_deadlock
       /*16 , 0 AS confl_active_logicalslot */
FROM pg_database

-- view pg_stat_bgwriter
SELECT /*<17 0 AS checkpoints_timed, 0 AS checkpoints_req, 0 AS checkpoint_write_time, 0 AS checkpoint_sync_time, 0 AS buffers_checkpoint, */
       0 AS buffers_clean, 0 AS maxwritten_clean, /*<17 0 AS buffers_backend, 0 AS buffers_backend_fsync, */ 0 AS buffers_alloc,
       NULL::timestamptz AS stats_reset

-- view pg_stat_checkpointer
SELECT 0 AS num_timed, 0 AS num_requested, /*18 0 AS num_done, */ 0 AS restartpoints_timed, 0 AS restartpoints_req, 0 AS restartpoints_done,
       0 AS write_time, 0 AS sync_time, 0 AS buffers_written, /*18 0 AS slru_written, */ NULL::timestamptz AS stats_reset

-- view pg_stat_database
SELECT oid AS datid, datname, (SELECT count(*)::integer FROM pg_stat_activity a WHERE a.datid = pg_database.oid) AS numbackends,
       0 AS xact_commit, 0 AS xact_rollback, 0 AS blks_read, 0 AS blks_hit, 0 AS tup_returned,
       0 AS tup_fetched, 0 AS tup_inserted, 0 AS tup_updated, 0 AS tup_deleted, 0 AS conflicts, 0 AS temp_files, 0 AS temp_bytes,
       0 AS deadlocks, NULL::bigint AS checksum_failures, NULL::timestamptz AS checksum_last_failure, 0 AS blk_read_time, 0 AS blk_write_time,
       0 AS session_time, 0 AS active_time, 0 AS idle_in_transaction_time, 0 AS sessions, 0 AS sessions_abandoned, 0 AS sessions_fatal,
       0 AS sessions_killed, /*18 0 AS parallel_workers_to_launch, 0 AS parallel_workers_launched, */ NULL::timestamptz AS stats_reset
FROM pg_database

-- view pg_timezone_names
SELECT name, abbrev, utc_offset, is_dst FROM pg_timezone_names()

-- view pg_stat_ssl
SELECT pid, false AS ssl, NULL::text AS version, NULL::text AS cipher, NULL::integer AS bits, NULL::text AS client_dn,
       NULL::numeric AS client_serial, NULL::text AS issuer_dn
FROM pg_stat_activity
