package explain

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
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
	got, want := a.results(number, p)
	switch differences := resultDifferences(got, want); {
	case len(differences) > 1:
		return fmt.Sprintf("in the result, %s (and %s)", differences[0], count(len(differences)-1, "more difference"))
	case len(differences) == 1:
		return "in the result, " + differences[0]
	case got.text == want.text:
		return "the result differs"
	default:
		return fmt.Sprintf("the result is %q instead of %q", got.text, want.text)
	}
}

// compared is a result or the body of a call.
type compared struct {
	// text is what the report shows, and masked is the same text without the values that vary.
	text, masked string
}

// results returns a copy's result in the run and in the reference.
func (a anomaly) results(number int, p printer) (got, want compared) {
	got.masked, want.masked = a.Difference.MaskedResults(number)
	got.text, want.text = strings.TrimSpace(p.text(a.run.Copies[number-1].Result)), strings.TrimSpace(p.text(a.Reference.Copies[number-1].Result))
	return got, want
}

// resultDifferences returns the lines of report.Copy.Differences.
func resultDifferences(got, want compared) []string {
	if len(got.text)+len(want.text) <= shortResults && !strings.HasPrefix(got.text, "HTTP ") || got.text == want.text {
		return nil
	}
	if differences := fieldDifferences(got, want, resultFields); differences != nil {
		return differences
	}
	lines := func(text string) []string { return append(strings.Split(strings.TrimSpace(text), "\n"), "") }
	gotLines, wantLines := lines(got.text), lines(want.text)
	i := commonPrefix(gotLines, wantLines)
	if got.masked != want.masked {
		i = commonPrefix(lines(got.masked), lines(want.masked))
	}
	i = min(i, len(gotLines)-1, len(wantLines)-1)
	return []string{describeDifference(fmt.Sprint("line ", i+1), gotLines[i], wantLines[i])}
}

// fieldDifferences describes the fields that differ. It lists masked fields only if no others differ.
func fieldDifferences(got, want compared, fieldsOf func(string) map[string]string) []string {
	gotFields, wantFields := fieldsOf(got.text), fieldsOf(want.text)
	if gotFields == nil || wantFields == nil {
		return nil
	}
	gotMasked, wantMasked := fieldsOf(strings.TrimSpace(got.masked)), fieldsOf(strings.TrimSpace(want.masked))
	var stable, varying []string
	all := maps.Clone(gotFields)
	maps.Copy(all, wantFields)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		switch a, b := gotFields[name], wantFields[name]; {
		case a == b:
		case gotMasked[name] == wantMasked[name]:
			varying = append(varying, describeDifference(name, a, b))
		default:
			stable = append(stable, describeDifference(name, a, b))
		}
	}
	if stable == nil {
		stable = varying
	}
	return stable[:min(len(stable), maxChanges)]
}

func describeDifference(name, got, want string) string {
	at := commonPrefix([]rune(got), []rune(want))
	return name + " is " + cmp.Or(excerpt(got, at, briefRunes), "missing") + " instead of " + cmp.Or(excerpt(want, at, briefRunes), "missing")
}

// resultFields is jsonFields for a result, which may begin with the status of a response.
func resultFields(text string) map[string]string {
	status, body, _ := strings.Cut(text, "\n")
	if fields := jsonFields(body); fields != nil && strings.HasPrefix(status, "HTTP ") {
		fields["the status"] = status
		return fields
	}
	return jsonFields(text)
}

// bodyFields returns the fields of a call's body, which is JSON or a form. It returns nil for any other text.
func bodyFields(text string) map[string]string {
	if fields := jsonFields(text); fields != nil {
		return fields
	}
	fields := map[string]string{}
	for field := range strings.SplitSeq(text, "&") {
		name, value, ok := strings.Cut(field, "=")
		if !ok || strings.ContainsAny(name, " <\n") {
			return nil
		}
		fields[name] += value
	}
	return fields
}

// maxPathBytes bounds the path of a field. Each field has its own copy, so deep JSON would take
// memory by the square of its size.
const maxPathBytes = 500

// jsonFields returns the scalar values of a JSON object or array by their paths, such as
// "items[0].name". It returns nil for any other text, and if a path is too long.
func jsonFields(text string) map[string]string {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	var root any
	if strings.IndexAny(text, "{[") != 0 || decoder.Decode(&root) != nil || decoder.More() {
		return nil
	}
	fields := map[string]string{}
	tooLong := false
	var walk func(path string, value any)
	walk = func(path string, value any) {
		if tooLong = tooLong || len(path) > maxPathBytes; tooLong {
			return
		}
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
	if tooLong {
		return nil
	}
	return fields
}
