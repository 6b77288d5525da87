package traffic

import (
	"bytes"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/secret"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// Exchange is a recorded request with its response.
type Exchange struct {
	Request  Request
	Response Response
	// Footprint is what the service has done in the database meanwhile.
	Footprint record.Footprint
	// Unusable says why the request can't be sent again, or is "".
	Unusable string
}

// Request is an HTTP request as the service has received it.
type Request struct {
	Method, Host string
	// Target is the path and the query, escaped.
	Target string
	Header map[string][]string
	Body   []byte
	// Chunked is set if the body came without a length.
	Chunked bool
}

// Path returns the escaped path.
func (r *Request) Path() string {
	path, _, _ := strings.Cut(r.Target, "?")
	return path
}

// IsSafe reports whether the method is GET, HEAD or OPTIONS.
func (r *Request) IsSafe() bool {
	return r.Method == "GET" || r.Method == "HEAD" || r.Method == "OPTIONS"
}

// Equal reports whether two requests ask for the same, as the same user.
func (r *Request) Equal(other *Request) bool {
	return r.Method == other.Method && r.Target == other.Target && bytes.Equal(r.Body, other.Body) &&
		maps.EqualFunc(r.Header, other.Header, slices.Equal)
}

// Response is what is kept of an HTTP response.
type Response struct {
	Status   int
	Location string
	// Body is the decoded text. It is Uncompared for a binary or very large body.
	Body string
	// Cookies has the values of the Set-Cookie headers. They aren't compared.
	Cookies []string
}

// Uncompared stands for a body that isn't compared.
const Uncompared = "(not compared)"

// Refuses reports whether the status is 4xx.
func (r Response) Refuses() bool { return r.Status/100 == 4 }

// Fails reports whether the status is 5xx.
func (r Response) Fails() bool { return r.Status >= 500 }

// String returns what is compared: a line with the status and the location, and then the body.
func (r Response) String() string {
	return strings.TrimSpace(fmt.Sprintf("HTTP %d %s", r.Status, r.Location)) + "\n" + r.Body
}

// resultWord matches a word, a number, a time or a token of a result.
var resultWord = regexp.MustCompile(`[\pL\d_+/=.%-]+`)

// minTokenLength is the length from which a word with a capital letter may be a token.
const minTokenLength = 16

// Resembles reports whether two results have the same words, in any order. It leaves out all that may
// depend on the time, because a replay comes long after its recording.
func Resembles(a, b string) bool {
	words := func(text string) []string {
		return slices.Sorted(slices.Values(slices.DeleteFunc(resultWord.FindAllString(text, -1), func(word string) bool {
			return len(word) >= minTokenLength && word != strings.ToLower(word) || strings.ContainsAny(word, "0123456789")
		})))
	}
	return slices.Equal(words(a), words(b))
}

// generatedSegment matches a part of a path that is a number, or has the form of an ID or a token.
var generatedSegment = regexp.MustCompile(`^\d+(\.\w+)?$|\d.*\d.{8}|.{8}\d.*\d`)

// Routes returns each request's method and path, with {id} for the variable parts, as in "PUT /users/{id}".
// A part is variable if it looks generated, or if any request below it has used it as a key in the database.
func Routes(exchanges []*Exchange) (routes []string) {
	endsInKey := map[string]bool{} // by the beginning of a path
	for _, x := range exchanges {
		segments := strings.Split(x.Request.Path(), "/")
		for i, segment := range segments {
			plain, _ := url.PathUnescape(segment) // the recorder's server has checked the escapes
			if i > 1 && plain != "" && slices.Contains(x.Footprint.Keys, plain) {
				endsInKey[strings.Join(segments[:i+1], "/")] = true
			}
		}
	}
	for _, x := range exchanges {
		segments := strings.Split(x.Request.Path(), "/")
		for i, segment := range slices.Backward(segments) {
			if generatedSegment.MatchString(segment) || len(secret.RandomWords(segment)) > 0 || endsInKey[strings.Join(segments[:i+1], "/")] {
				segments[i] = "{id}"
			}
		}
		routes = append(routes, x.Request.Method+" "+strings.Join(segments, "/"))
	}
	return routes
}
