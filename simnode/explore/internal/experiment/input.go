package experiment

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/traffic"
)

// maxInputs is how many further inputs of one shape are raced before any minor experiment. A test suite may
// have one for each optional field.
const maxInputs = 3

// otherInputs returns Twice for each request that differs from the earlier ones of its shape in what the
// client chooses. Two copies with a generated code never meet, but two with a chosen code do, although both
// send the same statements.
func otherInputs(requests []*Request) (experiments []Experiment) {
	inputs := map[*Request][]string{} // by Request.First
	for _, r := range requests {
		if r.First == nil || r.Footprint.Effects == 0 {
			continue
		}
		input, earlier := r.input(), inputs[r.First]
		if slices.Contains(earlier, input) {
			continue
		}
		inputs[r.First] = append(earlier, input)
		if r.First != r {
			experiments = append(experiments, Experiment{Kind: Twice, Instances: [][]*Request{{r}}, Minor: len(earlier) > maxInputs})
		}
	}
	return experiments
}

// filledField matches the name of a field that has a value: in a query or a form, in JSON or GraphQL, in a
// multipart body, and in XML.
var filledField = regexp.MustCompile(`(?:^|[?&])([\w.%\[\]-]+)=[^&]|(\w+)\\?"?\s*:\s*(?:\\?"[^"\\]|[\d\[{tf$-])|; name="([^"]+)"\r\n\r\n[^\r]|<([\w:]+)>[^<]`)

// input describes what the client has chosen: the fields that it has filled in, and how many of the keys that
// the service has used come from the request. The fields show a key that the service changes first, as to a
// slug, and the keys show a value that stands for "generate one".
func (r *Request) input() string {
	body, _ := traffic.Decompress(r.Request.Body, strings.Join(r.Request.Header["Content-Encoding"], "")) // nil has no fields
	var fields []string
	for _, text := range []string{r.Request.Target, string(body)} {
		for _, m := range filledField.FindAllStringSubmatch(text, -1) {
			fields = append(fields, strings.Join(m[1:], ""))
		}
	}
	slices.Sort(fields)
	text, chosenKeys := r.Request.Target+" "+string(body), 0
	for _, key := range r.Footprint.Keys {
		// Small numbers and flags are in any request by chance.
		if len(key) > 1 && strings.Trim(key, "0123456789") != "" && (strings.Contains(text, key) || strings.Contains(text, url.QueryEscape(key))) {
			chosenKeys++
		}
	}
	return fmt.Sprint(slices.Compact(fields), chosenKeys)
}
