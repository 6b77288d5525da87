package stubserver

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// Server is a running stub.
type Server struct {
	url    string
	http   http.Server
	served sync.WaitGroup
}

// Start starts a stub with the given body for each response; nil means {}. If observe isn't nil, the
// stub calls it, concurrently, before it responds to a request. observe may read the request's body.
func Start(name string, response []byte, observe func(*http.Request)) (*Server, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("a port for the stub %s: %w", name, err)
	}
	if response == nil {
		response = []byte("{}")
	}
	s := &Server{url: "http://" + listener.Addr().String()}
	s.http.ReadHeaderTimeout = time.Minute
	s.http.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if observe != nil {
			observe(r)
		}
		_, _ = io.Copy(io.Discard, r.Body) // an early response would fail the client's write
		if json.Valid(response) {          // otherwise net/http detects the type
			w.Header().Set("Content-Type", "application/json")
		}
		w.Header().Set("Content-Length", strconv.Itoa(len(response)))
		_, _ = w.Write(response)
	})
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
