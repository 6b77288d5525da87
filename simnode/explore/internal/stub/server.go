package stub

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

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
type Server struct {
	cfg    Config
	url    string
	report func(Call)
	http   http.Server
	served sync.WaitGroup
}

// Start starts a stub. It calls report, concurrently, before it responds to a call.
func Start(cfg Config, report func(Call)) (*Server, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("a port for the stub %s: %w", cfg.Name, err)
	}
	if cfg.Response == nil {
		cfg.Response = []byte("{}")
	}
	s := &Server{cfg: cfg, url: "http://" + listener.Addr().String(), report: report}
	s.http.Handler, s.http.ReadHeaderTimeout = http.HandlerFunc(s.serve), time.Minute
	s.served.Go(func() { _ = s.http.Serve(listener) }) // ends with Close
	return s, nil
}

// URL returns the stub's address, without a path.
func (s *Server) URL() string { return s.url }

// Close closes the listener and all connections.
func (s *Server) Close() {
	_ = s.http.Close()
	s.served.Wait()
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(io.LimitReader(r.Body, calls.MaxBodyBytes+1)) // a call that breaks off may have its effect too
	_, _ = io.Copy(io.Discard, r.Body)                                  // an early response would fail the client's write
	if r.Method != http.MethodGet {
		key := cmp.Or(r.Header.Get("Idempotency-Key"), r.Header.Get("X-Idempotency-Key"))
		call := Call{Rows: calls.Request{
			Stub: s.cfg.Name, Method: r.Method, Path: r.URL.Path, RawQuery: r.URL.RawQuery, Body: body, HasKey: key != "",
			ContentType: r.Header.Get("Content-Type"), ContentEncoding: r.Header.Get("Content-Encoding"),
		}.Rows()}
		if key != "" {
			call.Key = s.cfg.Name + " " + key
		}
		s.report(call)
	}
	if json.Valid(s.cfg.Response) { // otherwise net/http detects the type
		w.Header().Set("Content-Type", "application/json")
	}
	w.Header().Set("Content-Length", strconv.Itoa(len(s.cfg.Response)))
	_, _ = w.Write(s.cfg.Response)
}
