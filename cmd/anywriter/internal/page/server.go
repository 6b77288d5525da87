package page

import (
	"context"
	"crypto/rand"
	"embed"
	"encoding/json"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/simnode"
)

//go:embed assets
var assets embed.FS

// clientPatience bounds the wait for a browser that sends or reads nothing.
const clientPatience = time.Minute

// Config says what a page shows.
type Config struct {
	Title    string
	Interval time.Duration // between frames; positive
	Report   func(context.Context) status.Report
	// Sim adds the simulator's figures and faults. Traffic is then the driver's, and
	// otherwise what the servers count.
	Sim *simnode.Sim
	// Unsent, if set with Sim, counts the driver's statements that have failed because they found no node.
	Unsent func() int64
	// Clients, if set with Sim, adds the traffic and the latest statements of all other clients.
	// The driver must then be named Application.
	Clients bool
	// Traffic, if set with Sim, runs while its switch is on, until its context ends.
	Traffic func(context.Context)
}

// Simulated returns the configuration for a simulator and a driver that uses it.
func Simulated(title string, sim *simnode.Sim, c *cluster.Cluster) Config {
	return Config{
		Title: title, Sim: sim, Interval: 500 * time.Millisecond, // about the time in which a fault is noticed
		Report: func(context.Context) status.Report { return status.Of(c.Stats(), time.Now()) },
		Unsent: func() int64 { return c.Stats().NoNode },
	}
}

// Server serves one page until Close.
type Server struct {
	guard    guard
	addr     *net.TCPAddr
	http     http.Server
	controls *controls
	latest   atomic.Pointer[message]
	cancel   context.CancelFunc
	unhook   func()
	joined   sync.WaitGroup
}

// message is an encoded frame.
type message struct {
	number int // 0 before the first frame
	data   []byte
}

// Start listens on a TCP address.
func Start(addr string, config Config) (*Server, error) {
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	host, _, _ := net.SplitHostPort(addr)
	ctx, cancel := context.WithCancel(context.Background())
	s := &Server{
		guard: guard{host: host, token: rand.Text()}, addr: listener.Addr().(*net.TCPAddr),
		controls: newControls(config), cancel: cancel, unhook: func() {},
	}
	s.latest.Store(&message{})
	files, _ := fs.Sub(assets, "assets") // the name is valid
	mux := http.NewServeMux()
	mux.Handle("GET /", http.FileServerFS(files))
	mux.Handle("GET /frame", s.guard.withToken(s.sendFrame))
	mux.Handle("POST /switch", s.guard.withToken(s.flip))
	mux.Handle("POST /heal", s.guard.withToken(s.heal))
	mux.Handle("POST /end", s.guard.withToken(s.endFault))
	s.http.Handler, s.http.ReadHeaderTimeout, s.http.IdleTimeout = s.guard.sameSite(mux), clientPatience, clientPatience
	r := recorder{config: config}
	if config.Clients {
		r.clients = newClients()
		s.unhook = r.clients.watch(config.Sim)
	}
	s.joined.Go(func() { _ = s.http.Serve(listener) }) // ends with Close
	s.joined.Go(func() { s.publish(ctx, r) })          // ends with Close
	return s, nil
}

// URL returns the page's address. The token is its fragment, which a browser doesn't send.
func (s *Server) URL() string {
	addr := *s.addr
	if addr.IP.IsUnspecified() {
		addr.IP = net.IPv4(127, 0, 0, 1)
	}
	return fmt.Sprintf("http://%s/#%s", &addr, s.guard.token)
}

// Loopback reports whether only this machine can reach the page.
func (s *Server) Loopback() bool { return s.addr.IP.IsLoopback() }

// Close ends the page, and the faults and the traffic that it has started.
func (s *Server) Close() {
	s.cancel()
	_ = s.http.Close()
	s.joined.Wait()
	s.unhook()
	s.controls.close()
}

// publish takes frames until ctx ends.
func (s *Server) publish(ctx context.Context, r recorder) {
	for ticks := time.Tick(r.config.Interval); ; {
		f := r.next(ctx)
		f.Switches = s.controls.states()
		if data, err := json.Marshal(f); err == nil {
			s.latest.Store(&message{f.Number, data})
		}
		select {
		case <-ctx.Done():
			return
		case <-ticks:
		}
	}
}

// sendFrame sends the latest frame, unless the browser has that one. It never waits for a frame; assets/frames.js says why.
func (s *Server) sendFrame(w http.ResponseWriter, r *http.Request) {
	m := s.latest.Load()
	if m.number == 0 || strconv.Itoa(m.number) == r.URL.Query().Get("after") {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(clientPatience))
	_, _ = w.Write(m.data) // the browser asks again
}

// flip sets a switch.
func (s *Server) flip(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	if on, err := strconv.ParseBool(query.Get("on")); err != nil {
		http.Error(w, "on must be true or false", http.StatusBadRequest)
	} else if err := s.controls.set(query.Get("of"), query.Get("name"), on); err != nil {
		http.Error(w, strings.TrimPrefix(err.Error(), "simnode: "), http.StatusBadRequest)
	}
}

// heal ends all faults.
func (s *Server) heal(w http.ResponseWriter, _ *http.Request) {
	if err := s.controls.heal(); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

// endFault ends one fault.
func (s *Server) endFault(w http.ResponseWriter, r *http.Request) {
	if id, err := strconv.Atoi(r.URL.Query().Get("id")); err != nil {
		http.Error(w, "id must be the number of a fault", http.StatusBadRequest)
	} else {
		s.controls.endFault(id)
	}
}
