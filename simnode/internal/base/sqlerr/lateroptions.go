package sqlerr

import "strings"

// laterOptions has the version of PostgreSQL that brought an option, by command. The grammar takes
// any word in these places.
var laterOptions = map[string]map[string]int{
	"ANALYZE":          {"buffer_usage_limit": 16},
	"COLLATE":          {"unicode": 16, "pg_c_utf8": 17, "pg_unicode_fast": 18},
	"COPY":             {"default": 16, "on_error": 17, "log_verbosity": 17, "force_null *": 17, "force_not_null *": 17, "reject_limit": 18},
	"CREATE COLLATION": {"rules": 16},
	"CREATE DATABASE":  {"icu_rules": 16, "builtin_locale": 17},
	"EVENT TRIGGER":    {"login": 17},
	"EXPLAIN":          {"generic_plan": 16, "memory": 17, "serialize": 17},
	"GRANT":            {"maintain": 17},
	"PUBLICATION":      {"publish_generated_columns": 18},
	"VACUUM":           {"buffer_usage_limit": 16, "process_main": 16},
}

// ForOption returns e, with the hint of Since if a later version has the option that e refuses.
func (e *Error) ForOption(command, option string) *Error {
	if version := laterOptions[command][option]; version != 0 {
		return e.Since(version, command+" … "+strings.ToUpper(option))
	}
	return e
}
