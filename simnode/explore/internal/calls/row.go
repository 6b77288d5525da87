package calls

import (
	"bytes"
	"regexp"
	"slices"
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
	// IDs has the IDs that the stub gives out in its response.
	IDs []string
}

// The columns of a call.
const (
	stubColumn = iota
	requestColumn
	bodyColumn
	keyColumn
	digestsColumn
	refersColumn
)

var table = &hook.Table{Name: record.CallTable, Columns: []hook.Column{
	stubColumn: {Name: "stub"}, requestColumn: {Name: "request"}, bodyColumn: {Name: "body"},
	keyColumn: {Name: "idempotency_key"}, digestsColumn: {Name: "hidden_fields"}, refersColumn: {Name: "refers_to_response"},
}}

// Rows returns the request as one row of record.CallTable.
func (r Request) Rows() record.Delta {
	line := r.Method + " " + redactPath(r.Path)
	if r.RawQuery != "" {
		line += "?" + formText(r.RawQuery)
	}
	line, lineDigests := splitDigests(printable(line))
	body, bodyDigests := splitDigests(printable(bodyText(r)))
	refers := slices.ContainsFunc(r.IDs, func(id string) bool {
		return strings.Contains(r.Path+line+body, id) || bytes.Contains(r.Body, []byte(id))
	})
	rows := record.Delta{}
	rows.Add(table, []hook.Value{{Text: r.Stub}, {Text: line}, {Text: body}, flag(r.HasKey), {Text: lineDigests + bodyDigests}, flag(refers)}, 1)
	return rows
}

func flag(isSet bool) hook.Value {
	if isSet {
		return hook.Value{Text: "set"}
	}
	return hook.Value{Null: true}
}

// Content returns a text that is equal for calls whose request line and body differ only in times.
func Content(call record.Row) string {
	return record.WithoutTimes(call.Values[requestColumn].Text+" "+call.Values[bodyColumn].Text) + call.Values[digestsColumn].Text
}

// IsOpaque reports whether a call's body, or a part of it, isn't compared.
func IsOpaque(call record.Row) bool {
	body := call.Values[bodyColumn].Text
	return body == largeBody || strings.Contains(body, binaryBody) || strings.Contains(body, deepJSON)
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

var (
	negativeAmount = regexp.MustCompile(`[:=]"?-\d`)
	refundName     = regexp.MustCompile(`(?i)refund|void|cancel|rever[st]|release|undo|delete|remove`)
)

// Undoes reports whether a call behaves like one that takes back an earlier call: it is a DELETE, has
// a negative amount, or is named so and sends back an ID from the stub's response. An alert may send the ID too.
func Undoes(call record.Row) bool {
	content := Content(call)
	return strings.HasPrefix(content, "DELETE ") || negativeAmount.MatchString(content) || !call.Values[refersColumn].Null && refundName.MatchString(content)
}

// MayUndo reports whether a word or an ID in a call suggests that it takes back an earlier one.
func MayUndo(call record.Row) bool {
	return refundName.MatchString(Content(call)) || !call.Values[refersColumn].Null
}
