package calls

import (
	"regexp"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// The columns of a call.
const (
	stubColumn = iota
	requestColumn
)

// Stub returns the name of the stub that has received a call.
func Stub(call record.Row) string { return call.Values[stubColumn].Text }

// idSegment is a part of a path that may differ between two attempts.
var idSegment = regexp.MustCompile(`/[^/]*[\d(][^/]*`)

// Endpoint returns a call's stub, method and path, without the query and without ids.
func Endpoint(call record.Row) string {
	request, _, _ := strings.Cut(call.Values[requestColumn].Text, "?")
	return Stub(call) + " " + idSegment.ReplaceAllString(request, "/*")
}
