package explain

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// shortResults is the combined length up to which two results are shown whole.
const shortResults = 80

// summarizeResult says in a few words how a copy's result differs from the reference.
func (a anomaly) summarizeResult(number int, p printer) string {
	if a.Difference.Links {
		return "the result has the ID of the wrong row, or of a row that was rolled back"
	}
	got, want := a.run.Copies[number-1].Result, a.Reference.Copies[number-1].Result
	got, want = strings.TrimSpace(p.text(got)), strings.TrimSpace(p.text(want))
	switch differences := resultDifferences(got, want); {
	case len(differences) > 1:
		return fmt.Sprintf("in the result, %s (and %s)", differences[0], count(len(differences)-1, "more difference"))
	case len(differences) == 1:
		return "in the result, " + differences[0]
	case got == want:
		return "the result differs"
	default:
		return fmt.Sprintf("the result is %q instead of %q", got, want)
	}
}

// timeOrUUID matches the JSON values that usually differ between any two runs.
var timeOrUUID = regexp.MustCompile(`^"(?:\d{4}-\d\d-\d\d[T ]\d\d:.*|[[:xdigit:]]{8}(?:-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12})"$`)

// resultDifferences returns the lines of report.Copy.Differences.
func resultDifferences(got, want string) []string {
	if got, want = strings.TrimSpace(got), strings.TrimSpace(want); len(got)+len(want) <= shortResults || got == want {
		return nil
	}
	describe := func(name, got, want string) string {
		at := commonPrefix([]rune(got), []rune(want))
		return name + " is " + cmp.Or(excerpt(got, at, briefRunes), "missing") + " instead of " + cmp.Or(excerpt(want, at, briefRunes), "missing")
	}
	if gotFields, wantFields := jsonFields(got), jsonFields(want); gotFields != nil && wantFields != nil {
		var stable, varying []string
		all := maps.Clone(gotFields)
		maps.Copy(all, wantFields)
		for _, name := range slices.Sorted(maps.Keys(all)) {
			switch a, b := gotFields[name], wantFields[name]; {
			case a == b:
			case timeOrUUID.MatchString(a) && timeOrUUID.MatchString(b):
				varying = append(varying, describe(name, a, b))
			default:
				stable = append(stable, describe(name, a, b))
			}
		}
		if stable == nil {
			stable = varying
		}
		if stable != nil {
			return stable[:min(len(stable), maxChanges)]
		}
	}
	gotLines, wantLines := append(strings.Split(got, "\n"), ""), append(strings.Split(want, "\n"), "")
	i := min(commonPrefix(gotLines, wantLines), len(gotLines)-1, len(wantLines)-1)
	return []string{describe(fmt.Sprint("line ", i+1), gotLines[i], wantLines[i])}
}

// jsonFields returns the scalar values of a JSON object or array by their paths, such as
// "items[0].name". It returns nil for any other text.
func jsonFields(text string) map[string]string {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	var root any
	if strings.IndexAny(text, "{[") != 0 || decoder.Decode(&root) != nil || decoder.More() {
		return nil
	}
	fields := map[string]string{}
	var walk func(path string, value any)
	walk = func(path string, value any) {
		switch value := value.(type) {
		case map[string]any:
			for name, field := range value {
				walk(strings.TrimPrefix(path+"."+name, "."), field)
			}
		case []any:
			for i, element := range value {
				walk(fmt.Sprintf("%s[%d]", path, i), element)
			}
		case string:
			fields[path] = fmt.Sprintf("%q", value)
		case nil:
			fields[path] = "null"
		default:
			fields[path] = fmt.Sprint(value)
		}
	}
	walk("", root)
	return fields
}
