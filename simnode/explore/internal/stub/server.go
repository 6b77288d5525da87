package stub

import (
	"cmp"
	"io"
	"net/http"
	"regexp"
	"slices"

	"github.com/anywriter/anywriter/internal/simsupport/stubserver"
	"github.com/anywriter/anywriter/simnode/explore/internal/calls"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// Config describes a stub.
type Config struct {
	Name string
	// Response is the body of every response. nil means {}.
	Response []byte
}

// Call is a request that may have an effect.
type Call struct {
	// Key is equal for calls that count once. Those are calls with one Idempotency-Key, and equal calls
	// with an idempotent method (RFC 9110, 9.2.2). For other calls it is "".
	Key string
	// Rows has the call as one row of record.CallTable.
	Rows record.Delta
}

// Server is a running stub.
type Server = stubserver.Server

// Start starts a stub. It calls report, concurrently, before it responds to a call.
func Start(cfg Config, report func(Call)) (*Server, error) {
	var ids []string
	for _, match := range responseID.FindAllSubmatch(cfg.Response, -1) {
		ids = append(ids, string(match[1]))
	}
	return stubserver.Start(cfg.Name, cfg.Response, func(r *http.Request) {
		if !slices.Contains([]string{http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace}, r.Method) {
			report(readCall(cfg.Name, ids, r))
		}
	})
}

// responseID matches a value in JSON or XML that has both a letter and a digit, such as "ch_1".
var responseID = regexp.MustCompile(`(?::\s*"|>)([\w-]*(?:[A-Za-z][\w-]*\d|\d[\w-]*[A-Za-z])[\w-]*)["<]`)

func readCall(stub string, ids []string, r *http.Request) Call {
	body, _ := io.ReadAll(io.LimitReader(r.Body, calls.MaxBodyBytes+1)) // a call that breaks off may have its effect too
	key := cmp.Or(r.Header.Get("Idempotency-Key"), r.Header.Get("X-Idempotency-Key"))
	call := Call{Rows: calls.Request{
		Stub: stub, Method: r.Method, Path: r.URL.Path, RawQuery: r.URL.RawQuery, Body: body, HasKey: key != "", IDs: ids,
		ContentType: r.Header.Get("Content-Type"), ContentEncoding: r.Header.Get("Content-Encoding"),
	}.Rows()}
	switch row := call.Rows.Sorted()[0]; {
	case key != "":
		call.Key = calls.Endpoint(row) + " " + key
	case r.Method == http.MethodPut, r.Method == http.MethodDelete:
		call.Key = stub + " " + r.URL.Path + " " + calls.Content(row)
	}
	return call
}
