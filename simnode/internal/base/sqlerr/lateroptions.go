package sqlerr

import "strings"

// laterOptions has the version of PostgreSQL that brought an option, by command. The grammar takes
// any word in these places.
var laterOptions = map[string]map[string]int{
	"ANALYZE":          {"buffer_usage_limit": 16},
	"COLLATE":          {"unicode": 16, "pg_c_utf8": 17, "pg_unicode_fast": 18},
	"COPY":             {"default": 16, "on_error": 17, "force_null *": 17, "force_not_null *": 17, "reject_limit": 18},
	"CREATE COLLATION": {"rules": 16, "provider builtin": 17},
	"CREATE DATABASE":  {"icu_rules": 16, "builtin_locale": 17, "locale_provider builtin": 17},
	"EVENT TRIGGER":    {"login": 17},
	"EXPLAIN":          {"generic_plan": 16, "memory": 17, "serialize": 17},
	"PUBLICATION":      {"publish_generated_columns": 18},
	"VACUUM":           {"buffer_usage_limit": 16, "process_main": 16},
	"WITH":             {"autovacuum_vacuum_max_threshold": 18, "vacuum_max_eager_freeze_failure_rate": 18},
}

// ForOption returns e, with the hint of Since if a later version has the option that e refuses.
func (e *Error) ForOption(command, option string) *Error {
	if version := laterOptions[command][option]; version != 0 {
		return e.Since(version, command+" … "+strings.ToUpper(option))
	}
	return e
}

// ForRole returns e, with the hint of Since if a later version predefines the role that e misses.
func (e *Error) ForRole(name string) *Error {
	switch name {
	case "pg_create_subscription", "pg_use_reserved_connections":
		return e.SimulatedSince(16, "Role "+name)
	case "pg_maintain":
		return e.SimulatedSince(17, "Role "+name)
	case "pg_signal_autovacuum_worker":
		return e.SimulatedSince(18, "Role "+name)
	}
	return e
}
