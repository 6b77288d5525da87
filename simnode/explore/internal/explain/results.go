package explain

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/plural"
)

// shortResults is the combined length up to which two results are shown whole.
const shortResults = 80

// summarizeResult says in a few words how a copy's result differs from the reference, in up to limit fields.
func (a anomaly) summarizeResult(number, limit int, p printer) string {
	if a.Difference.Links {
		return "the result has the ID of the wrong row, or of a row that was rolled back"
	}
	got, want := a.results(number, p)
	switch differences := resultDifferences(got, want); {
	case len(differences) > limit:
		return fmt.Sprintf("in the result, %s (and %s)", strings.Join(differences[:limit], "; "), plural.Count(len(differences)-limit, "more difference"))
	case len(differences) > 0:
		return "in the result, " + strings.Join(differences, "; ")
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

// unlike shortens a long text to the part in which it differs from another. If a value that varies comes before
// that part, only the masked texts tell where it is.
func (c compared) unlike(other compared) string {
	text, masked := []rune(c.text), []rune(c.masked)
	at, maskedAt := commonPrefix(text, []rune(other.text)), commonPrefix(masked, []rune(other.masked))
	if c.masked != other.masked && maskedAt > at && max(len(c.text), len(other.text)) > briefRunes {
		return excerpt(c.masked, maskedAt, briefRunes)
	}
	return excerpt(c.text, at, briefRunes)
}

// results returns a copy's result in the run and in the reference.
func (a anomaly) results(number int, p printer) (got, want compared) {
	inRun, inReference := a.Difference.MaskedResults(number)
	return p.compared(a.run.Copies[number-1].Result, inRun), p.compared(a.Reference.Copies[number-1].Result, inReference)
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
	i := commonPrefix(lines(got.text), lines(want.text))
	if got.masked != want.masked {
		i = commonPrefix(lines(got.masked), lines(want.masked))
	}
	line := func(text string) string { return lines(text)[min(i, len(lines(text))-1)] }
	name := fmt.Sprint("line ", i+1)
	if isResponse := strings.HasPrefix(got.text, "HTTP "); isResponse && i == 0 {
		name = "the status"
	} else if isResponse {
		name = fmt.Sprintf("line %d of the body", i)
	}
	return []string{describeDifference(name, compared{line(got.text), line(got.masked)}, compared{line(want.text), line(want.masked)})}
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
		switch a, b := (compared{gotFields[name], gotMasked[name]}), (compared{wantFields[name], wantMasked[name]}); {
		case a.text == b.text:
		case a.masked == b.masked:
			varying = append(varying, describeDifference(name, a, b))
		default:
			stable = append(stable, describeDifference(name, a, b))
		}
	}
	if stable == nil && (got.masked == want.masked || gotMasked == nil) { // otherwise the order of the fields differs
		stable = varying
	}
	return stable[:min(len(stable), maxChanges)]
}

func describeDifference(name string, got, want compared) string {
	return name + " is " + cmp.Or(got.unlike(want), "missing") + " instead of " + cmp.Or(want.unlike(got), "missing")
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
