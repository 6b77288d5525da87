package traffic

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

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

// IsSafe reports whether the method is GET, HEAD or OPTIONS, or the request has only GraphQL queries.
func (r *Request) IsSafe() bool {
	if r.Method == "GET" || r.Method == "HEAD" || r.Method == "OPTIONS" {
		return true
	}
	operations := r.operations()
	return len(operations) > 0 && !slices.ContainsFunc(operations, func(o operation) bool { return !o.isQuery })
}

// header returns the first value of a header, or "".
func (r *Request) header(name string) string { return http.Header(r.Header).Get(name) }

// plainBody returns the body without its compression, or nil if that is broken.
func (r *Request) plainBody() []byte {
	body, _ := Decompress(r.Body, r.header("Content-Encoding"))
	return body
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
	// IsEventStream is set for the type text/event-stream.
	IsEventStream bool
	// Error is what the body reports in spite of a status below 400.
	Error BodyError
}

// Uncompared stands for a body that isn't compared.
const Uncompared = "(not compared)"

// Refuses reports whether the status is 4xx, or the body reports an error in spite of a lower status.
func (r Response) Refuses() bool { return r.Status/100 == 4 || r.Error.Text != "" }

// Fails reports whether the status is 5xx.
func (r Response) Fails() bool { return r.Status >= 500 }

// String returns what is compared: a line with the status and the location, and then the body.
func (r Response) String() string {
	return strings.TrimSpace(r.StatusText()+" "+r.Location) + "\n" + r.Body
}

// StatusText returns the beginning of String, such as "HTTP 404" or "HTTP 200 (error)".
func (r Response) StatusText() string {
	if r.Error.Text != "" {
		return fmt.Sprint("HTTP ", r.Status, record.ErrorInBody)
	}
	return fmt.Sprint("HTTP ", r.Status)
}

// resultWord matches a word, a number, a time or a token of a result.
var resultWord = regexp.MustCompile(`[\pL\d_+/=.%-]+`)

// minTokenLength is the length from which a word with a capital letter may be a token.
const minTokenLength = 16

// Resembles reports whether two results have the same words, in any order. It leaves out all that may
// depend on the time, because a replay comes long after its recording.
func Resembles(a, b string) bool {
	words := func(text string) []string {
		return slices.Sorted(slices.Values(slices.DeleteFunc(resultWord.FindAllString(text, -1), mayVary)))
	}
	return slices.Equal(words(a), words(b))
}

// webToken matches a signed JSON Web Token, and has its claims as a group (RFC 7519).
var webToken = regexp.MustCompile(`eyJ[\w-]+\.(eyJ[\w-]+)\.`)

// TokenExpiry returns the earliest exp claim of the request's JSON Web Tokens, or the zero time.
func (r *Request) TokenExpiry() (earliest time.Time) {
	for _, match := range webToken.FindAllStringSubmatch(fmt.Sprint(r.Header, r.Target, string(r.plainBody())), -1) {
		var claims struct{ Exp float64 }
		text, err := base64.RawURLEncoding.DecodeString(match[1])
		if err != nil || json.Unmarshal(text, &claims) != nil || claims.Exp <= 0 || claims.Exp > maxExpirySeconds {
			continue
		}
		if expiry := time.Unix(int64(claims.Exp), 0); earliest.IsZero() || expiry.Before(earliest) {
			earliest = expiry
		}
	}
	return earliest
}

// maxExpirySeconds is in the year 5138. A larger claim may not fit into a time.
const maxExpirySeconds = 1e11
