package recorder

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/traffic"
)

// The limits of a recording. A request beyond them reaches the service all the same.
const (
	// MaxRequests is more than the API tests of most projects send.
	MaxRequests = 10_000
	// MaxRequestBytes allows for an upload of a photo.
	MaxRequestBytes = 8 << 20
	// MaxTotalBytes bounds the bodies of all requests and responses.
	MaxTotalBytes = 256 << 20
)

// The values of traffic.Exchange.Unusable.
const (
	reasonStream   = "it is a WebSocket, or a stream that didn't end"
	reasonOverlap  = "it took so long that other requests ran beside it"
	reasonTooLarge = "its body exceeds the limit of 8 MiB"
	reasonFull     = "the recording had reached its limit of 256 MiB"
	reasonPartial  = "the service responded before it had the whole body"
	reasonNoAnswer = "the service didn't respond in the recording"
)

// Config says what a Recorder records. All fields must be set.
type Config struct {
	// ServiceURL is the address of the service, such as http://127.0.0.1:41234.
	ServiceURL string
	// Begin is called before each request, and its result after it. The calls don't overlap. shouldWrite is
	// set if the request has succeeded, and its method isn't safe.
	Begin func() (end func(shouldWrite bool) record.Footprint)
	// MaxWait is how long a request may keep others waiting.
	MaxWait time.Duration
}

// Recording is the result of a Recorder.
type Recording struct {
	// Exchanges is in the order in which the service got the requests.
	Exchanges []*traffic.Exchange
	// Dropped counts the requests beyond MaxRequests.
	Dropped int
}

// Recorder is a reverse proxy that passes requests to the service one at a time, so that each has a
// state of the database that it begins with. Create it with Start, and end it with Close.
type Recorder struct {
	config   Config
	service  *url.URL
	listener net.Listener
	server   *http.Server
	cancel   context.CancelFunc // ends all requests, WebSockets too
	running  sync.WaitGroup
	// turn has an element while a request has the service to itself.
	turn    chan struct{}
	waiting atomic.Int32

	mu         sync.Mutex
	recording  Recording
	totalBytes int
	closed     bool
}

// Start starts a Recorder on a port of the loopback.
func Start(config Config) (*Recorder, error) {
	service, err := url.Parse(config.ServiceURL)
	if err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("a port for the recorder: %w", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	r := &Recorder{config: config, service: service, listener: listener, cancel: cancel, turn: make(chan struct{}, 1)}
	r.server = &http.Server{
		Handler: http.HandlerFunc(r.serve), ErrorLog: log.New(io.Discard, "", 0),
		BaseContext: func(net.Listener) context.Context { return ctx },
	}
	r.running.Go(func() { _ = r.server.Serve(listener) }) // ends with Close
	return r, nil
}

// URL returns the address that the client must use.
func (r *Recorder) URL() string { return "http://" + r.listener.Addr().String() }

// closeGrace is how long a request may go on after its client has ended. The client may have had its
// whole response a moment before the recorder has noted that.
const closeGrace = 200 * time.Millisecond

// Close ends the requests that are still open, and returns the recording.
func (r *Recorder) Close() Recording {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), closeGrace)
	defer cancel()
	_ = r.server.Shutdown(ctx) // Close ends what is left
	r.cancel()
	_ = r.server.Close()
	r.running.Wait()
	return r.recording
}

// admit reports whether the Recorder is still open. The caller must then call r.running.Done.
func (r *Recorder) admit() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.closed {
		r.running.Add(1)
	}
	return !r.closed
}

func (r *Recorder) serve(w http.ResponseWriter, request *http.Request) {
	if request.Method == http.MethodConnect || !r.admit() {
		http.Error(w, "the recorder forwards only to the service", http.StatusMethodNotAllowed)
		return
	}
	defer r.running.Done()
	r.waiting.Add(1)
	r.turn <- struct{}{}
	r.waiting.Add(-1)
	c := &call{recorder: r, exchange: &traffic.Exchange{}, ended: make(chan string, 1)}
	end := func(bool) record.Footprint { return record.Footprint{} }
	if r.add(c.exchange) {
		end = r.config.Begin()
	}
	c.readRequest(request)
	r.running.Go(func() { // ends with the request at the latest
		unusable, response := r.awaitEnd(c), c.response.Load()
		c.conclude(unusable, end(response != nil && response.status < http.StatusBadRequest && !c.exchange.Request.IsSafe()))
		<-r.turn
	})
	defer c.end("") // also if the proxy aborts the handler
	c.proxy().ServeHTTP(w, request)
}

// awaitEnd returns when a call has ended, or has kept others waiting for too long. The result is the
// reason why the call is unusable, if one is known.
func (r *Recorder) awaitEnd(c *call) (unusable string) {
	for {
		select {
		case reason := <-c.ended:
			return reason
		case <-time.After(r.config.MaxWait):
			if r.waiting.Load() > 0 {
				return reasonOverlap
			}
		}
	}
}

// add appends an exchange, and reports false if the recording has no room for it.
func (r *Recorder) add(x *traffic.Exchange) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.recording.Exchanges) == MaxRequests {
		r.recording.Dropped++
		return false
	}
	r.recording.Exchanges = append(r.recording.Exchanges, x)
	return true
}

// reserve reports whether the recording has room for some bytes, and then counts them.
func (r *Recorder) reserve(sizeBytes int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.totalBytes+sizeBytes > MaxTotalBytes {
		return false
	}
	r.totalBytes += sizeBytes
	return true
}
