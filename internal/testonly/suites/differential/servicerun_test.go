package differential_test

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// serviceHistory is all that one run of a service has shown.
type serviceHistory struct {
	service *service
	// calls are in the order of their beginnings, and writes in the order in which they were sent.
	calls  []*instanceCall
	writes []sentWrite
	// footprints are by the number of the instance.
	footprints []footprint
	// log has the driver's log of all instances.
	log strings.Builder
}

// instanceCall is an operation that an instance has run.
type instanceCall struct {
	period
	instance int
	kind     opKind
	err      error
	// server is the server that has answered, if err is nil.
	server int
	// commits is how often the servers have committed the call's row.
	commits int
	// sessions is the instance's footprint.steadySessions at the call's end.
	sessions int
}

func (c *instanceCall) result() string {
	if c.err != nil {
		return strings.ReplaceAll(c.err.Error(), "\n", " | ")
	}
	return fmt.Sprint("db", c.server)
}

func (c *instanceCall) String() string {
	return fmt.Sprintf("%v: a %s of instance %d: %s", c.period, c.kind, c.instance, c.result())
}

// sentWrite is a write that a server has accepted, whatever its call has returned.
type sentWrite struct {
	at               time.Duration
	instance, server int
}

func (w sentWrite) String() string {
	return fmt.Sprintf("%.3f: instance %d writes to db%d", w.at.Seconds(), w.instance, w.server)
}

func (h *serviceHistory) dials() (n int) {
	for i := range h.footprints {
		n += h.footprints[i].dials
	}
	return n
}

func (h *serviceHistory) sortWrites() {
	slices.SortStableFunc(h.writes, func(a, b sentWrite) int { return cmp.Compare(a.at, b.at) })
}

// String has a line for each series of an instance's calls that have succeeded on one server, or failed.
func (h *serviceHistory) String() string {
	var lines []string
	for _, in := range h.service.instances {
		calls := slices.DeleteFunc(slices.Clone(h.calls), func(c *instanceCall) bool { return c.instance != in.number })
		for len(calls) > 0 {
			first := calls[0]
			n := slices.IndexFunc(calls, func(c *instanceCall) bool { return c.server != first.server })
			if n < 0 {
				n = len(calls)
			}
			lines = append(lines, fmt.Sprintf("instance %d, %v, %d calls: %s", in.number, period{first.from, calls[n-1].to}, n, first.result()))
			calls = calls[n:]
		}
	}
	return strings.Join(lines, "\n")
}

// serviceRun is one run of a service, in virtual time.
type serviceRun struct {
	t       *testing.T
	service *service
	// env's mutex also guards history.calls.
	env     *environment
	history *serviceHistory
	logger  *slog.Logger
	began   time.Time
	// paths has each instance's addresses, in the order of its DSN.
	paths [][]*address
}

// hangTimeout is how long after a service's end its calls are cancelled.
const hangTimeout = time.Minute

func (s *service) run(t *testing.T) *serviceHistory {
	h := &serviceHistory{service: s, footprints: make([]footprint, len(s.instances))}
	synctest.Test(t, func(t *testing.T) {
		r := serviceRun{t: t, service: s, history: h}
		r.startServers()
		r.began = time.Now()
		r.logger = slog.New(slog.NewTextHandler(&h.log, &slog.HandlerOptions{ReplaceAttr: timeSince(r.began)}))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		defer time.AfterFunc(s.length+hangTimeout, cancel).Stop()
		var running sync.WaitGroup
		for _, i := range s.incidents {
			running.Go(func() { r.runIncident(i) }) // ends with the incident
		}
		for _, in := range s.instances {
			running.Go(func() { r.runInstance(ctx, in) }) // ends with the instance's life, or by hangTimeout
		}
		running.Wait()
		virtualtime.Sleep(hangTimeout) // pgx closes a broken connection in the background
		r.env.locked(r.collectWrites)
	})
	return h
}

func (r *serviceRun) now() time.Duration          { return time.Since(r.began) }
func (r *serviceRun) sleepUntil(at time.Duration) { virtualtime.Sleep(at - r.now()) }

// timeSince makes a log show its times as the seconds since a run began.
func timeSince(began time.Time) func([]string, slog.Attr) slog.Attr {
	return func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.String(a.Key, fmt.Sprintf("%.3f", time.Since(began).Seconds()))
		}
		return a
	}
}

// startServers starts a server each hour, and gives each instance addresses of its own.
func (r *serviceRun) startServers() {
	s := r.service
	r.env = newEnvironment(r.t, setup{servers: len(s.byIdentity), replication: s.replication, front: noPooler})
	for _, number := range s.byUptime {
		virtualtime.Sleep(time.Hour)
		server := r.env.servers[number]
		server.startedAt = time.Now()
		server.reconnectDelay = s.reconnectDelays[number]
		if script := s.lags[number]; script != nil {
			server.scriptedLag = func() (time.Duration, bool) { return script(r.now()) }
		}
		if s.replication != serverCopies {
			server.system += slices.Index(s.byIdentity, number)
		}
	}
	virtualtime.Sleep(time.Hour)
	r.env.recordWriter(s.orderAt(0)[0])
	for _, in := range s.instances {
		var addresses []*address
		for _, server := range in.hosts {
			addresses = append(addresses, &address{host: fmt.Sprint("db", server), target: target(server), distance: in.distances[server]})
		}
		r.paths = append(r.paths, addresses)
	}
	r.env.addresses = slices.Concat(r.paths...)
}

func (r *serviceRun) runIncident(i incident) {
	var addresses []*address
	for _, in := range r.service.instances {
		if i.hits(in) {
			addresses = append(addresses, r.paths[in.number][slices.Index(in.hosts, i.server)])
		}
	}
	r.sleepUntil(i.from)
	r.env.apply(func(e *environment) { i.begin(e.servers[i.server], addresses) })
	r.sleepUntil(i.to)
	r.env.apply(func(e *environment) { i.end(e.servers[i.server], addresses) })
}

func (r *serviceRun) runInstance(ctx context.Context, in instance) {
	r.sleepUntil(in.life.from)
	c, closeClient, err := r.open(in)
	if !assert.NoError(r.t, err, r.service.replayCommand()) {
		return
	}
	defer closeClient()
	if in.databaseSQL {
		c = unwatchedTxClient{c}
	}
	var workers sync.WaitGroup
	for worker := range in.workers {
		random := rand.New(rand.NewPCG(r.service.seed, uint64(in.number<<8|worker)))
		workers.Go(func() { // ends with the instance's life, or with ctx
			for r.now() < in.life.to {
				r.call(ctx, in, c, pick(random, in.ops...))
				virtualtime.Sleep(in.pause/2 + durationUpTo(random, in.pause))
				if in.unused.contains(r.now()) {
					r.sleepUntil(in.unused.to)
				}
			}
		})
	}
	workers.Wait()
}

func (r *serviceRun) open(in instance) (_ client, closeClient func(), _ error) {
	addresses := r.paths[in.number]
	config, err := cluster.ParseConfig(dsnOf(addresses) + r.service.driverKeys())
	if err != nil {
		return nil, nil, err
	}
	config.Seed = r.service.seed<<8 | uint64(in.number)
	config.Logger = r.logger.With("instance", in.number)
	config.DialFunc = func(ctx context.Context, _, addr string) (net.Conn, error) {
		conn, err := r.env.dialAmong(ctx, addresses, addr)
		return r.history.footprints[in.number].record(addr, conn, err)
	}
	return openConfig(r.t, config, in.databaseSQL, in.program)
}

// unwatchedTxClient gives a deadline to the statements of a transaction, but not to BeginTx. database/sql
// would watch that one in a goroutine that can wait for a mutex, which stops the virtual clock.
type unwatchedTxClient struct{ client }

func (c unwatchedTxClient) inTx(ctx context.Context, mode pgx.TxAccessMode, work func(runner) error) error {
	return c.client.inTx(context.WithoutCancel(ctx), mode, work)
}

// call runs an operation, whose ID is its index in the history.
func (r *serviceRun) call(ctx context.Context, in instance, c client, kind opKind) {
	if in.deadline > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, in.deadline)
		defer cancel()
	}
	op := operation{kind: kind}
	call := &instanceCall{from: r.now(), instance: in.number, kind: kind, server: -1}
	r.env.locked(func() {
		op.id = int64(len(r.history.calls))
		r.history.calls = append(r.history.calls, call)
	})
	_, call.err = op.run(ctx, c)
	call.to, call.sessions = r.now(), r.history.footprints[in.number].steadySessions()
	if call.err == nil {
		call.server = r.env.sessionOf(op.id).serverNumber
	}
}

func (r *serviceRun) collectWrites() {
	h := r.history
	for _, insert := range r.env.inserts {
		call := h.calls[insert.id]
		call.commits = r.env.commits[insert.id]
		h.writes = append(h.writes, sentWrite{insert.sentAt.Sub(r.began), call.instance, insert.server})
	}
	h.sortWrites()
}
