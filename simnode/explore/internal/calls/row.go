package calls

import (
	"regexp"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// Request is what a stub has received.
type Request struct {
	Stub, Method string
	// Path is unescaped, and RawQuery isn't.
	Path, RawQuery string
	// ContentType and ContentEncoding are the headers with those names.
	ContentType, ContentEncoding string
	// Body has at most the first MaxBodyBytes+1 bytes.
	Body []byte
	// HasKey is set if the request has an Idempotency-Key.
	HasKey bool
}

// The columns of a call.
const (
	stubColumn = iota
	requestColumn
	bodyColumn
	keyColumn
)

var table = &hook.Table{Name: record.CallTable, Columns: []hook.Column{{Name: "stub"}, {Name: "request"}, {Name: "body"}, {Name: "idempotency_key"}}}

// Rows returns the request as one row of record.CallTable.
func (r Request) Rows() record.Delta {
	line := r.Method + " " + redactPath(r.Path)
	if r.RawQuery != "" {
		line += "?" + formText(r.RawQuery)
	}
	key := hook.Value{Null: true}
	if r.HasKey {
		key = hook.Value{Text: "set"}
	}
	rows := record.Delta{}
	rows.Add(table, []hook.Value{{Text: r.Stub}, {Text: printable(line)}, {Text: printable(bodyText(r))}, key}, 1)
	return rows
}

// Stub returns the name of the stub that has received a call.
func Stub(call record.Row) string { return call.Values[stubColumn].Text }

// HasKey reports whether a row is a call with an Idempotency-Key.
func HasKey(row record.Row) bool {
	return row.Table.Name == record.CallTable && len(row.Values) > keyColumn && !row.Values[keyColumn].Null
}

// idSegment is a part of a path that may differ between two attempts.
var idSegment = regexp.MustCompile(`/[^/]*[\d(][^/]*`)

// Endpoint returns a call's stub, method and path, without the query and without ids.
func Endpoint(call record.Row) string {
	request, _, _ := strings.Cut(call.Values[requestColumn].Text, "?")
	return Stub(call) + " " + idSegment.ReplaceAllString(request, "/*")
}

const undoWords = `refund|void|cancel|revers|revert|revoke|release|rollback|undo|compensat|abort|delete|remove|unreserve|restock`

var (
	undoInRequest = regexp.MustCompile(`(?i)` + undoWords + `|credit`)
	undoInBody    = regexp.MustCompile(`(?i)` + undoWords + `|[:=]"?-\d`)
)

// Undoes reports whether a call looks like one that takes back an earlier call: a DELETE, a refund,
// a cancellation or a negative amount.
func Undoes(call record.Row) bool {
	return undoInRequest.MatchString(Endpoint(call)) || undoInBody.MatchString(call.Values[requestColumn].Text+" "+call.Values[bodyColumn].Text)
}
