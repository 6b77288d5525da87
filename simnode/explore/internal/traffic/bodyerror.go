package traffic

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
)

// BodyError is an error that a response reports in spite of its status. The zero value is no error.
type BodyError struct {
	// Text tells errors apart. It isn't empty for an error.
	Text string
	// IsPartial is set if another operation of the same request has succeeded.
	IsPartial bool
}

// ErrorIn returns the errors of a body that has the form of a response of GraphQL (section 7.1 of its
// specification), of JSON-RPC 1.0 or 2.0, or of a batch of those.
func ErrorIn(body string) (e BodyError) {
	if !strings.Contains(body, `"error`) {
		return e
	}
	var messages []string
	for _, response := range envelopesOf([]byte(body)) {
		errors, _ := response["errors"].([]any)
		isRPC := response.has("jsonrpc") || response.has("result", "error", "id") && response.hasOnly("result", "error", "id") && response["result"] == nil
		switch {
		case isRPC && response["error"] != nil:
			errors = []any{response["error"]}
		case len(errors) > 0 && response.hasOnly("data", "errors", "extensions"):
			e.IsPartial = e.IsPartial || slices.ContainsFunc(slices.Collect(maps.Values(response.object("data"))), func(v any) bool { return v != nil })
		default:
			errors, e.IsPartial = nil, true
		}
		for _, reported := range errors {
			if object, ok := reported.(map[string]any); ok && object["message"] != nil { // the rest may be a stack trace
				reported = []any{object["message"], envelope(object).object("data")["message"]}
			}
			messages = append(messages, fmt.Sprint("error ", reported))
		}
	}
	if messages == nil {
		return BodyError{}
	}
	e.Text = strings.Join(messages, "\n")
	return e
}

// MarkError makes it an error if a pattern matches the result of String. The pattern may be nil.
func (r *Response) MarkError(pattern *regexp.Regexp) {
	if pattern != nil && r.Status < http.StatusBadRequest && r.Error.Text == "" && pattern.MatchString(r.String()) {
		r.Error.Text = r.String()
	}
}
