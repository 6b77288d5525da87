package stub

import (
	"cmp"
	"io"
	"net/http"

	"github.com/anywriter/anywriter/internal/stubserver"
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
	// Key is equal for calls that count once. It is "" if the request has no Idempotency-Key.
	Key string
	// Rows has the call as one row of record.CallTable.
	Rows record.Delta
}

// Server is a running stub.
type Server = stubserver.Server

// Start starts a stub. It calls report, concurrently, before it responds to a call.
func Start(cfg Config, report func(Call)) (*Server, error) {
	return stubserver.Start(cfg.Name, cfg.Response, func(r *http.Request) {
		if r.Method != http.MethodGet {
			report(readCall(cfg.Name, r))
		}
	})
}

func readCall(stub string, r *http.Request) Call {
	body, _ := io.ReadAll(io.LimitReader(r.Body, calls.MaxBodyBytes+1)) // a call that breaks off may have its effect too
	key := cmp.Or(r.Header.Get("Idempotency-Key"), r.Header.Get("X-Idempotency-Key"))
	call := Call{Rows: calls.Request{
		Stub: stub, Method: r.Method, Path: r.URL.Path, RawQuery: r.URL.RawQuery, Body: body, HasKey: key != "",
		ContentType: r.Header.Get("Content-Type"), ContentEncoding: r.Header.Get("Content-Encoding"),
	}.Rows()}
	if key != "" {
		call.Key = stub + " " + key
	}
	return call
}
