package migration

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
)

// dollarVariable matches ${name}. Group 1 is the name.
var dollarVariable = re(`\$\{([\w.:-]+)\}`)

// substitute replaces the variables that have a value, and leaves the others. keyOf returns the key
// in values for a variable's name.
func (s *files) substitute(name, text string, variable *regexp.Regexp, values map[string]string, keyOf func(string) string) (_ string, err error) {
	text = variable.ReplaceAllStringFunc(text, func(match string) string {
		value, ok := values[keyOf(variable.FindStringSubmatch(match)[1])]
		if err = s.used.generate(len(value)); !ok || err != nil {
			return match
		}
		return value
	})
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	return text, nil
}

// exactName is keyOf for a tool whose variables are case-sensitive.
func exactName(name string) string { return name }

func needsValueError(file string, line int, variable string) error {
	return errorAt(file, line, "%s needs a value", variable)
}

var (
	gooseSwitch = re(`(?i)^--\s*\+goose\s+(envsub\s+on|envsub\s+off|down)\b`)
	// gooseVariable matches an escaped dollar sign, a variable with a default (group 1), or one without.
	gooseVariable = re(`[$\\]\$|\$\{\w+:?-([^}$]*)\}|\$\{[^}]*\}|\$[A-Za-z_]\w*`)
)

// expandGoose evaluates the lines after "+goose ENVSUB ON". It doesn't read the environment, so a
// variable gets its default. One that has no default, or that .env sets, is refused.
func expandGoose(f *folder, name, text string) (_ string, err error) {
	if !hasMarkerLine(text, gooseSwitch) {
		return text, nil
	}
	var out strings.Builder
	on, down, number, missing := false, false, 0, ""
	for line := range lines(text) {
		number++
		trimmed := strings.TrimSpace(line)
		if marker := gooseSwitch.FindStringSubmatch(trimmed); marker != nil {
			word := strings.ToLower(marker[1])
			on, down = strings.HasSuffix(word, "on"), down || word == "down"
		}
		if on && !down && !strings.HasPrefix(trimmed, "--") {
			line = gooseVariable.ReplaceAllStringFunc(line, func(match string) string {
				if match[1] == '$' {
					return "$"
				}
				at := gooseVariable.FindStringSubmatchIndex(match)
				if at[2] < 0 {
					missing = match
					return match
				}
				variable, _, _ := strings.Cut(match[len("${"):], "-")
				var env settingList
				env, err = gooseVariables.load(f)
				if set := env.find(strings.TrimSuffix(variable, ":")); set.file != "" {
					missing = set.file + "'s variable " + set.key
				}
				return match[at[2]:at[3]]
			})
		}
		if missing != "" {
			return "", needsValueError(name, number, missing)
		}
		out.WriteString(line)
	}
	return out.String(), err
}

var myBatisDelimiter = re(`(?i)^(?:--|//)\s*(?://)?\s*@DELIMITER\s+(\S+)`)

// expandMyBatis fills in the variables of the default environment, and turns a delimiter that the
// file has chosen into a semicolon.
func expandMyBatis(f *folder, name, text string) (string, error) {
	values := myBatisConfig.settings(f).variables("", exactName)
	values["changelog"] = cmp.Or(values["changelog"], "CHANGELOG")
	text, err := f.substitute(name, text, dollarVariable, values, exactName)
	if err != nil {
		return "", err
	}
	var out strings.Builder
	delimiter := ";"
	for line := range lines(text) {
		trimmed := strings.TrimSpace(line)
		if marker := myBatisDelimiter.FindStringSubmatch(trimmed); marker != nil {
			delimiter, line = marker[1], "\n"
		} else if body, ok := strings.CutSuffix(trimmed, delimiter); ok && delimiter != ";" {
			line = body + ";\n"
		}
		out.WriteString(line)
	}
	return out.String(), nil
}

var (
	playUps      = re(`^(#|--).*!Ups`)
	playVariable = re(`\$evolutions\{\{\{.*?\}\}\}`)
)

// expandPlay turns ";;" into a semicolon. Play runs nothing of a file without an up marker.
func expandPlay(_ *folder, _, text string) (string, error) {
	if !hasMarkerLine(text, playUps) {
		return "", nil
	}
	return strings.ReplaceAll(text, ";;", ";"), nil
}
