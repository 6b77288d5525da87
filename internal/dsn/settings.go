package dsn

import (
	"slices"
	"strings"
)

// isServerSetting reports whether name, in lower case, is a setting that a
// session of PostgreSQL may be started with: pg_settings of PostgreSQL 15 where
// context is user, superuser, backend or superuser-backend, with the few that
// this view leaves out, and those of later and earlier versions. Names with a
// dot belong to extensions and aren't listed.
func isServerSetting(name string) bool {
	switch name {
	case
		"allow_in_place_tablespaces", "allow_system_table_mods", "application_name", "array_nulls",
		"backend_flush_after", "backslash_quote", "backtrace_functions", "bytea_output", "check_function_bodies",
		"client_connection_check_interval", "client_encoding", "client_min_messages", "commit_delay",
		"commit_siblings", "compute_query_id", "constraint_exclusion", "cpu_index_tuple_cost",
		"cpu_operator_cost", "cpu_tuple_cost", "cursor_tuple_fraction", "datestyle", "deadlock_timeout",
		"debug_discard_caches", "debug_pretty_print", "debug_print_parse", "debug_print_plan",
		"debug_print_rewritten", "default_statistics_target", "default_table_access_method", "default_tablespace",
		"default_text_search_config", "default_toast_compression", "default_transaction_deferrable",
		"default_transaction_isolation", "default_transaction_read_only", "dynamic_library_path",
		"effective_cache_size", "effective_io_concurrency", "enable_async_append", "enable_bitmapscan",
		"enable_gathermerge", "enable_hashagg", "enable_hashjoin", "enable_incremental_sort",
		"enable_indexonlyscan", "enable_indexscan", "enable_material", "enable_memoize", "enable_mergejoin",
		"enable_nestloop", "enable_parallel_append", "enable_parallel_hash", "enable_partition_pruning",
		"enable_partitionwise_aggregate", "enable_partitionwise_join", "enable_seqscan", "enable_sort",
		"enable_tidscan", "escape_string_warning", "exit_on_error", "extension_destdir", "extra_float_digits",
		"force_parallel_mode", "from_collapse_limit", "geqo", "geqo_effort", "geqo_generations", "geqo_pool_size",
		"geqo_seed", "geqo_selection_bias", "geqo_threshold", "gin_fuzzy_search_limit", "gin_pending_list_limit",
		"hash_mem_multiplier", "idle_in_transaction_session_timeout", "idle_session_timeout",
		"ignore_checksum_failure", "ignore_system_indexes", "intervalstyle", "jit", "jit_above_cost",
		"jit_debugging_support", "jit_dump_bitcode", "jit_expressions", "jit_inline_above_cost",
		"jit_optimize_above_cost", "jit_profiling_support", "jit_tuple_deforming", "join_collapse_limit",
		"lc_messages", "lc_monetary", "lc_numeric", "lc_time", "lo_compat_privileges", "local_preload_libraries",
		"lock_timeout", "log_connections", "log_disconnections", "log_duration", "log_error_verbosity",
		"log_executor_stats", "log_lock_waits", "log_min_duration_sample", "log_min_duration_statement",
		"log_min_error_statement", "log_min_messages", "log_parameter_max_length",
		"log_parameter_max_length_on_error", "log_parser_stats", "log_planner_stats", "log_replication_commands",
		"log_statement", "log_statement_sample_rate", "log_statement_stats", "log_temp_files",
		"log_transaction_sample_rate", "logical_decoding_work_mem", "maintenance_io_concurrency",
		"maintenance_work_mem", "max_parallel_maintenance_workers", "max_parallel_workers",
		"max_parallel_workers_per_gather", "max_stack_depth", "min_parallel_index_scan_size",
		"min_parallel_table_scan_size", "parallel_leader_participation", "parallel_setup_cost",
		"parallel_tuple_cost", "password_encryption", "plan_cache_mode", "post_auth_delay",
		"quote_all_identifiers", "random_page_cost", "recursive_worktable_factor",
		"restrict_nonsystem_relation_kind", "role", "row_security", "search_path", "seed", "seq_page_cost",
		"session_authorization", "session_preload_libraries", "session_replication_role",
		"standard_conforming_strings", "statement_timeout", "stats_fetch_consistency", "synchronize_seqscans",
		"synchronous_commit", "tcp_keepalives_count", "tcp_keepalives_idle", "tcp_keepalives_interval",
		"tcp_user_timeout", "temp_buffers", "temp_file_limit", "temp_tablespaces", "timezone",
		"timezone_abbreviations", "trace_notify", "trace_sort", "track_activities", "track_counts",
		"track_functions", "track_io_timing", "track_wal_io_timing", "transaction_deferrable",
		"transaction_isolation", "transaction_read_only", "transform_null_equals", "update_process_title",
		"vacuum_cost_delay", "vacuum_cost_limit", "vacuum_cost_page_dirty", "vacuum_cost_page_hit",
		"vacuum_cost_page_miss", "vacuum_failsafe_age", "vacuum_freeze_min_age", "vacuum_freeze_table_age",
		"vacuum_multixact_failsafe_age", "vacuum_multixact_freeze_min_age", "vacuum_multixact_freeze_table_age",
		"wal_compression", "wal_consistency_checking", "wal_init_zero", "wal_recycle", "wal_sender_timeout",
		"wal_skip_threshold", "work_mem", "xmlbinary", "xmloption", "zero_damaged_pages":
		return true
	// Of other versions than 15.
	case
		"createrole_self_grant", "debug_logical_replication_streaming", "debug_parallel_query",
		"enable_presorted_aggregate", "icu_validation_level", "scram_iterations", "vacuum_buffer_usage_limit",
		"enable_group_by_reordering", "event_triggers", "transaction_timeout", "io_combine_limit",
		"enable_distinct_reordering", "enable_self_join_elimination", "extension_control_path",
		"file_copy_method", "log_lock_failures", "track_cost_delay_timing", "vacuum_truncate",
		"operator_precedence_warning", "vacuum_cleanup_index_scale_factor":
		return true
	}
	return isEngineSetting(name)
}

// isEngineSetting is isServerSetting for the settings that PostgreSQL lacks, except for those of
// hasEnginePrefix.
func isEngineSetting(name string) bool {
	switch name {
	// CockroachDB: "Session variables" in the manual of 25.2, and the connection parameter results_buffer_size.
	case
		"always_distribute_full_scans", "autocommit_before_ddl", "copy_from_atomic_enabled",
		"copy_transaction_quality_of_service", "cost_scans_with_default_col_size", "default_int_size",
		"default_transaction_priority", "default_transaction_quality_of_service",
		"default_transaction_use_follower_reads", "disable_changefeed_replication", "disallow_full_table_scans",
		"distribute_group_by_row_count_threshold", "distribute_scan_row_count_threshold",
		"distribute_sort_row_count_threshold", "distsql", "enable_auto_rehoming", "enable_drop_enum_value",
		"enable_durable_locking_for_serializable", "enable_implicit_fk_locking_for_serializable",
		"enable_implicit_select_for_update", "enable_implicit_transaction_for_batch_statements",
		"enable_insert_fast_path", "enable_shared_locking_for_serializable", "enable_super_regions",
		"enable_zigzag_join", "enforce_home_region", "enforce_home_region_follower_reads_enabled",
		"expect_and_ignore_not_visible_columns_in_copy", "force_savepoint_restart", "foreign_key_cascades_limit",
		"idle_in_session_timeout", "index_recommendations_enabled", "inject_retry_errors_enabled",
		"large_full_scan_rows", "legacy_varchar_typing", "multiple_active_portals_enabled", "null_ordered_last",
		"plpgsql_use_strict_into", "prefer_lookup_joins_for_fks", "reorder_joins_limit",
		"require_explicit_primary_keys", "results_buffer_size", "serial_normalization", "sql_safe_updates",
		"stub_catalog_tables", "transaction_rows_read_err", "transaction_rows_read_log",
		"transaction_rows_written_err", "transaction_rows_written_log", "troubleshooting_mode_enabled",
		"use_declarative_schema_changer", "vector_search_beam_size", "vectorize":
		return true
	// YugabyteDB: the waits between the server's own retries.
	case "retry_backoff_multiplier", "retry_max_backoff", "retry_min_backoff":
		return true
	}
	return false
}

// hasEnginePrefix reports whether name, in lower case, belongs to a family of settings that grows
// with each release of YugabyteDB or CockroachDB. The server checks the rest of the name.
func hasEnginePrefix(name string) bool {
	if _, ofOtherDriver := meanings()[plainWord(name)]; ofOtherDriver || !isPlainKey(name) {
		return false
	}
	family, rest, _ := strings.Cut(name, "_")
	return rest != "" && slices.Contains([]string{"yb", "ysql", "optimizer", "experimental"}, family)
}
