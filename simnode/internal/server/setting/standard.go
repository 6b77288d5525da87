package setting

import (
	_ "embed" // for the settings
	"strconv"
	"strings"
)

// standardSettings has PostgreSQL's settings that mean nothing here: name, user or fixed,
// type, unit, least and greatest value, the words of an enum, the value.
//
//go:embed settings.tsv
var standardSettings string

// onlyDefault are settings that would change results: they keep their values.
const onlyDefault = ` array_nulls transform_null_equals quote_all_identifiers backslash_quote allow_system_table_mods
 timezone_abbreviations lc_monetary lc_numeric lc_time temp_tablespaces default_toast_compression exit_on_error createrole_self_grant `

func keepsDefault(key string) bool {
	return strings.Contains(onlyDefault, " "+key+" ") || strings.Contains(onlyDefault, " "+key+"\n")
}

// standard reads a table in the form of standardSettings.
func standard(table string) []Definition {
	var out []Definition
	for line := range strings.Lines(table) {
		f := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		d := Definition{Name: f[0], boot: f[7], Description: noEffect}
		if f[1] == "user" {
			d.check = standardCheck(f)
		}
		out = append(out, d)
	}
	return out
}

func standardCheck(f []string) func(name, value string) (string, error) {
	switch kind, base := f[2], f[3]; {
	case keepsDefault(f[0]):
		return checkOnly(f[7])
	case kind == "bool":
		return checkBool
	case kind == "enum":
		return checkEnum(strings.Split(f[6], ",")...)
	case kind == "string":
		return func(_, value string) (string, error) { return value, nil }
	case kind == "real":
		return checkReal(f[4], f[5], unitNamed(base))
	default:
		low, _ := strconv.ParseInt(f[4], 10, 64)
		high, _ := strconv.ParseInt(f[5], 10, 64)
		return checkInt(low, high, unitNamed(base))
	}
}
