package availability_test

import (
	"flag"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/sqltest/availability"
)

var (
	only   = flag.String("matrix.only", "", "run only the fault of this name")
	all    = flag.Bool("matrix.all", false, "run every fault, also in real time; no other test may run beside these")
	asPool = flag.Bool("matrix.pgx", false, "use the driver by pgx's interface, and not by database/sql")
)

const (
	// measurements is how often a bound in real time may be measured before it
	// counts as broken: what a busy machine adds once says nothing about the
	// driver, while a driver that is too slow is so every time. What may never
	// happen is checked every time.
	measurements = 3
	longestWait  = time.Second
)

// phases says how long the parts of one measurement take.
type phases struct {
	pace, warm, well, hurt, after, share time.Duration
}

// slowTime is how long a slow node stays slow. It is found by its first slow answers,
// which each worker may have to wait for once: 200 ms of 16 workers are 2 % of the
// load of ten seconds, so that even these are within the bound.
const slowTime = 10 * time.Second

// phasesOf returns the phases for a target: time is free in virtual time, but the
// work done in it isn't.
func phasesOf(g *target, f fault) phases {
	p := phasesFor(g, f)
	if f.bounds.slow {
		p.hurt = slowTime
	}
	return p
}

func phasesFor(g *target, f fault) phases {
	switch {
	case g.virtual && f.bounds.fenced:
		return phases{pace: 20 * time.Millisecond, warm: time.Second, well: time.Second, hurt: 4 * time.Second, after: 5 * time.Second, share: 5 * time.Second}
	case g.virtual:
		return phases{pace: 20 * time.Millisecond, warm: time.Second, well: 3 * time.Second, hurt: 10 * time.Second, after: 10 * time.Second, share: 5 * time.Second}
	case *write:
		return phases{pace: 5 * time.Millisecond, warm: time.Second, well: 2 * time.Second, hurt: 5 * time.Second, after: 8 * time.Second, share: 2 * time.Second}
	case *all:
		return phases{pace: 5 * time.Millisecond, warm: 500 * time.Millisecond, well: time.Second, hurt: 4 * time.Second, after: time.Second, share: time.Second}
	default:
		return phases{pace: 5 * time.Millisecond, warm: 300 * time.Millisecond, well: 700 * time.Millisecond, hurt: 2 * time.Second, after: time.Second, share: time.Second}
	}
}

// result is what one measurement saw.
type result struct {
	record               availability.Record
	well, hurt, healed   time.Time // when the phases began
	ended                time.Time
	share                float64 // of the healed node's operations, at the end
	cuts                 int64   // sockets of the sick node
	dialed               float64 // sockets opened per second to the sick node, from the fault on
	before, after        cluster.Stats
	truth                availability.Truth
	unhurt, during, then availability.Record
}

// gap is the longest time without any success from the fault on.
func (r *result) gap() time.Duration { return r.record.LongestGap(r.hurt, r.ended) }

// measure runs the load against a subject, hurts a node and heals it.
func measure(t *testing.T, g *target, who subject, p phases, deadline time.Duration, hurt func() (heal func())) *result {
	t.Helper()
	out := &result{}
	who.ready(t)
	load, err := availability.NewLoad(availability.Config{DB: who.doer, Pool: who.pool, Pace: p.pace, Deadline: deadline, Stalled: who.stalled()})
	require.NoError(t, err)
	load.Start()
	longtest.Elapse(t, p.warm)
	out.well, out.before = time.Now(), who.stats()
	longtest.Elapse(t, p.well)
	out.hurt = time.Now()
	opened := who.opened()
	heal := hurt()
	longtest.Elapse(t, p.hurt)
	heal()
	out.healed = time.Now()
	longtest.Elapse(t, p.after)
	out.share = who.share(t, g, p.share)
	out.after = who.stats()
	out.ended = time.Now()
	out.record = load.Stop()
	out.dialed = float64(who.opened()-opened) / time.Since(out.hurt).Seconds()
	if who.cluster != nil {
		out.cuts = out.after.Nodes[sick].Cuts - out.before.Nodes[sick].Cuts
	}
	out.unhurt = out.record.Between(out.well, out.hurt)
	out.during = out.record.Between(out.hurt, out.healed)
	out.then = out.record.Since(out.hurt)
	return out
}

// TestMatrix hurts one of three nodes in every way that there is, under a load
// from 16 goroutines, and heals it. The ways that differ most are tried in virtual time. At depth
// long all are, also with the commit fence. The cells in real time, over TCP and on PostgreSQL
// servers, run only on request:
//
//	go test ./sqltest/availability -run TestMatrix -matrix.all -v
//	go test ./sqltest/availability -run TestMatrix -matrix.only 'kill -9' -v
//
// At depth long the cells in virtual time also run by pgx's interface; with -matrix.pgx all do.
func TestMatrix(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	most := thorough(t) || *only != ""
	t.Run("virtual", func(t *testing.T) {
		for _, f := range matrix() {
			if f.sim != nil && (*only == "" || *only == f.name) && (most || !f.seldom) {
				t.Run(f.name, func(t *testing.T) {
					beside(t)
					synctest.Test(t, func(t *testing.T) { onSimulator(t, f, true) })
				})
			}
		}
	})
	if !most {
		return
	}
	t.Run("fenced", func(t *testing.T) {
		for _, f := range matrix() {
			if f.sim != nil && (*only == "" || *only == f.name) {
				f.name, f.bounds.fenced = f.name+fenceSuffix, true
				t.Run(f.name, func(t *testing.T) {
					beside(t)
					synctest.Test(t, func(t *testing.T) { onSimulator(t, f, true) })
				})
			}
		}
	})
	t.Run("TCP", func(t *testing.T) {
		if *write {
			t.Skip("the report has no table for it")
		}
		for _, f := range matrix() {
			if f.sim != nil && f.inRealTime() {
				t.Run(f.name, func(t *testing.T) { onSimulator(t, f, false) })
			}
		}
	})
	t.Run("nodes before PostgreSQL", func(t *testing.T) {
		if *write {
			t.Skip("the report has no table for it")
		}
		for _, f := range matrix() {
			if f.sim != nil && f.inRealTime() {
				t.Run(f.name, func(t *testing.T) {
					g := simTargetOf(t, simnode.Config{Seed: 7, Postgres: pgtest.Start(t, pgtest.Options{}).DSN()}, "")
					g.repeat(t, f, func() func() { return f.sim(t, g.sim) })
				})
			}
		}
	})
	t.Run("PostgreSQL", func(t *testing.T) {
		if !wholeMatrix() && *only == "" {
			t.Skip("TestSickServers of package driver stands for it; -matrix.all runs it")
		}
		servers := postgresServers(t)
		for _, f := range matrix() {
			if f.inRealTime() {
				t.Run(f.name, func(t *testing.T) { onPostgres(t, servers, f) })
			}
		}
	})
}

// TestEachFaultBriefly stands for TestMatrix at depth quick. Its load is too light for figures.
func TestEachFaultBriefly(t *testing.T) {
	brief := phases{pace: 200 * time.Millisecond, well: 400 * time.Millisecond, hurt: 2 * time.Second, after: time.Second, share: 200 * time.Millisecond}
	for _, f := range matrix() {
		if f.sim == nil {
			continue
		}
		t.Run(f.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := simTarget(t, true, "")
				g.empty(t)
				who := g.ours(t)
				r := measure(t, g, who, brief, 0, func() func() { return f.sim(t, g.sim) })
				require.NoError(t, who.close())
				r.truth = g.compare(t, r.record)
				r.neverHappens(t, f)
				require.Less(t, r.gap(), time.Second)
			})
		})
	}
}

// wholeMatrix reports whether a flag asks for all cells, also those in real time.
func wholeMatrix() bool { return *all || *write }

// thorough reports whether what takes long is wanted.
func thorough(t *testing.T) bool { return longtest.AtLeast(t, longtest.Long) || wholeMatrix() }

// skipUnlessThorough skips a test below depth long, unless a flag asks for the whole matrix.
func skipUnlessThorough(t *testing.T) {
	if !wholeMatrix() {
		longtest.SkipBelow(t, longtest.Long)
	}
}

// skipUnlessAlone skips a test that has bounds in real time. Other tests would disturb it.
func skipUnlessAlone(t *testing.T) {
	if !wholeMatrix() {
		t.Skip("bounds in real time: run it alone, with -matrix.all")
	}
}

// beside lets a test in virtual time run beside others, unless its figures are written
// down in their order.
func beside(t *testing.T) {
	if !*write {
		t.Parallel()
	}
}

// inRealTime reports whether the fault is wanted in real time.
func (f *fault) inRealTime() bool {
	return *only == f.name || *only == "" && wholeMatrix()
}
