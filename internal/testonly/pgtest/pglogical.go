package pgtest

import (
	"maps"
	"testing"
)

// StartPglogical is Start for a server that has the extension pglogical, and on which the last
// update wins a conflict. It calls [Missing] if pglogical isn't installed.
func StartPglogical(t testing.TB, opts Options) *Server {
	t.Helper()
	settings := map[string]string{
		"wal_level": "logical", "track_commit_timestamp": "on", "max_worker_processes": "16",
		"pglogical.conflict_resolution": "last_update_wins", "pglogical.synchronous_commit": "on",
	}
	maps.Copy(settings, opts.Settings)
	opts.Settings = settings
	s := Start(t, opts)
	if s.extensionVersion(t, "pglogical") == "" {
		Missing(t, "pglogical isn't installed; on Debian it is postgresql-15-pglogical")
	}
	s.opts.Settings["shared_preload_libraries"] = "pglogical"
	known, err := s.queryValue(t.Context(), "select count(*) from pg_settings where name = 'output_plugin_libraries'")
	need(t, "pglogical", err)
	if known != "0" { // newer minor versions
		s.opts.Settings["output_plugin_libraries"] = "pglogical_output"
	}
	need(t, "pglogical", s.Restart())
	_, err = s.queryValue(t.Context(), "create extension pglogical")
	need(t, "pglogical", err)
	return s
}
