package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/stub"
	"github.com/anywriter/anywriter/simnode/internal/dsql/login"
)

// Source gives each run a database with the same rows.
type Source interface {
	// Start starts a cluster of one node, whose DSN leads to that database.
	Start(ctx context.Context) (sim *simnode.Sim, closeSim func() error, err error)
	// Rows returns the rows that the database begins with.
	Rows() record.Delta
	// Simulated is false in front of a PostgreSQL server, where the hooks give no details.
	Simulated() bool
}

// Runner executes plans, one at a time. Set its fields before Open, and end it with Close. Several
// Runners can use one Source at the same time.
type Runner struct {
	Subject  Subject
	Programs []Program
	// Invariant, if not nil, is run after each run that didn't hang.
	Invariant Program
	// Stubs are the HTTP servers whose calls count as writes.
	Stubs []stub.Config
	// Timeout is how long a run may make no progress.
	Timeout time.Duration
	// DSQL says that the clusters of each Source have simnode.Config.DSQL.
	DSQL bool
	// Front is the address that the clients of a service know. Without one they know each process by its own.
	Front *Front
	// AwaitsService, if not nil, is called many times a second while a service doesn't listen yet, in the
	// goroutine that waits for it.
	AwaitsService func()

	ports    []*port // port 0 serves Visit, and port n serves copy n
	stubs    []*stub.Server
	stubURLs *StubURLs
	active   atomic.Pointer[execution] // receives the calls of the stubs

	// idleCalls counts the calls of stubs outside of runs.
	idleCalls atomic.Int64
	// cleanLength is the number of statements in the clean run, or 0 before Expect.
	cleanLength int
	// repeats is how often the clean run sends one request, by its shape.
	repeats map[uint32]int
	// openReads has the shapes of the reads after which the clean run leaves a transaction open.
	openReads map[uint32]bool
	// silence is the longest time for which each copy was silent while no other copy ran.
	silence [record.MaxCopies + 1]time.Duration
	// silentPoints has the points, as copy and step, at which a copy has exceeded silenceLimit.
	silentPoints map[[2]int]bool
	// stalls is set for a copy that has left a statement half done to send another one.
	stalls [record.MaxCopies + 1]bool

	texts     sync.Map // record.Text by SQL
	textCount atomic.Int64
}

// Open opens the ports of the copies and the stubs. The ports stay the same for all runs, so that
// thousands of runs don't exhaust them.
func (r *Runner) Open() (err error) {
	defer func() {
		if err != nil {
			err = errors.Join(err, r.Close())
		}
	}()
	r.Front = cmp.Or(r.Front, &Front{bypassed: true})
	r.silentPoints = map[[2]int]bool{}
	if len(r.Stubs) > 0 {
		r.stubURLs = &StubURLs{}
	}
	for range len(r.Programs) + 1 {
		p, err := openPort("0")
		if err != nil {
			return err
		}
		r.ports = append(r.ports, p)
	}
	for _, cfg := range r.Stubs {
		s, err := stub.Start(cfg, func(call stub.Call) {
			if e := r.active.Load(); e != nil {
				e.noteCall(call)
			} else {
				r.idleCalls.Add(1)
			}
		})
		if err != nil {
			return err
		}
		r.stubs, (*r.stubURLs)[cfg.Name] = append(r.stubs, s), s.URL()
	}
	return nil
}

// SetPrograms replaces the programs by at most as many others, and forgets what it has learned of them.
func (r *Runner) SetPrograms(programs []Program) {
	r.Programs, r.cleanLength, r.repeats, r.openReads = programs, 0, nil, nil
	clear(r.silence[:])
	clear(r.stalls[:])
	clear(r.silentPoints)
}

// Expect describes the clean run, so that later runs can tell a polling loop from ordinary work.
func (r *Runner) Expect(clean *record.Run) {
	r.cleanLength, r.repeats = max(1, len(clean.Statements)), map[uint32]int{}
	for _, st := range clean.Statements {
		r.repeats[st.Shape] = max(r.repeats[st.Shape], st.Repeats)
	}
	r.openReads = map[uint32]bool{}
	for _, c := range clean.Copies {
		if c.LeftOpen > 0 && clean.Statements[c.LeftOpen-1].Role == record.Reads {
			r.openReads[clean.Statements[c.LeftOpen-1].Shape] = true
		}
	}
}

// DisableTimeouts lets a program stand still at a breakpoint: no run hangs, and no silent copy is passed
// over. Call it before Run.
func (r *Runner) DisableTimeouts() {
	const year = 365 * 24 * time.Hour // small multiples of it don't overflow
	r.Timeout = year
	for number := range r.silence {
		r.silence[number] = year
	}
}

// Close stops what the Subject keeps between runs, and closes the ports.
func (r *Runner) Close() (err error) {
	err = r.Subject.close()
	r.Front.remove(r)
	for _, p := range r.ports {
		p.close()
	}
	for _, s := range r.stubs {
		s.Close()
	}
	return err
}

// Run executes a plan on a database with the rows of source.
func (r *Runner) Run(ctx context.Context, source Source, plan record.Plan) (*record.Run, error) {
	return r.Subject.run(ctx, r, source, plan)
}

// execute runs the copies of a plan on a cluster, and then checks the invariant.
func (r *Runner) execute(ctx context.Context, source Source, sim *simnode.Sim, plan record.Plan) (*record.Run, error) {
	e := newExecution(ctx, r, source, sim, plan)
	if err := e.play(); err != nil {
		return &e.run, err
	}
	if err := e.dumpAtEnd(); err != nil {
		return &e.run, err
	}
	return &e.run, e.checkInvariant()
}

// Visit runs a program on a cluster without faults, and doesn't record it.
func (r *Runner) Visit(ctx context.Context, sim *simnode.Sim, visitor Program) error {
	ctx, disconnect := context.WithCancel(ctx)
	defer r.ports[0].admit(ctx, sim.Node(1), "", func(int) {})()
	defer disconnect()
	var end exit
	var joined sync.WaitGroup
	// Ends with the visitor, which may call runtime.Goexit.
	joined.Go(func() { call(ctx, visitor, r.env(sim, r.ports[0], 0), func(x exit) { end = x }) })
	joined.Wait()
	return end.err
}

// Maintain provides a connection for Explore's own SQL, for which DSQL's refusals and limits don't hold.
func (r *Runner) Maintain(ctx context.Context, sim *simnode.Sim, use func(*pgx.Conn) error) error {
	return r.Visit(ctx, sim, func(ctx context.Context, env Env) (string, error) {
		conn, err := pgx.Connect(ctx, r.forMaintenance(env.URL))
		if err != nil {
			return "", err
		}
		return "", errors.Join(use(conn), conn.Close(ctx))
	})
}

// forMaintenance returns the URL of a cluster with the user for Explore's own SQL.
func (r *Runner) forMaintenance(database string) string {
	address, err := url.Parse(database)
	if err != nil || !r.DSQL {
		return database
	}
	address.User = friend.Of((*simnode.Sim)(nil)).MaintenanceUser()
	return address.String()
}

// env returns the environment of a program that reaches the database through a port.
func (r *Runner) env(sim *simnode.Sim, p *port, number int) Env {
	database := urlOf(sim)
	database.Host = p.address()
	if r.DSQL { // the cluster is in memory, but a port is on TCP
		database.RawQuery = login.TLSQuery()
	}
	return Env{Number: number, URL: database.String(), Stubs: r.stubURLs}
}

func urlOf(sim *simnode.Sim) *url.URL {
	address, _ := url.Parse(sim.DSN()) // that of one node is a plain URL
	return address
}

// classify is record.ReadText. Each run asks for the same few texts several times.
func (r *Runner) classify(sql string) record.Text {
	if text, ok := r.texts.Load(sql); ok {
		return text.(record.Text)
	}
	text := record.ReadText(sql)
	if r.textCount.Add(1) < maxCachedTexts {
		r.texts.Store(sql, text)
	}
	return text
}

// maxCachedTexts bounds the memory for programs that put their values into their texts.
const maxCachedTexts = 10_000

// ReadRows returns all rows of the database that the DSN of sim names.
func ReadRows(ctx context.Context, sim *simnode.Sim) (record.Delta, error) {
	dump, err := sim.Dump(ctx, strings.TrimPrefix(urlOf(sim).Path, "/"))
	if err != nil {
		return nil, fmt.Errorf("reading the rows: %w", err)
	}
	return record.Dumped(dump), nil
}
