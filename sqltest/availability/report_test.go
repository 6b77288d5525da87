package availability_test

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/sqltest/availability"
)

var (
	write      = flag.Bool("matrix.write", false, "measure for longer, beside peers, and write fault-matrix.md; with -matrix.pgx, fault-matrix-pgx.md")
	reportPath = flag.String("matrix.report", "", "where -matrix.write writes instead, even if a test has failed")
)

// summary is a measurement in one line.
func (r *result) summary() string {
	longest := r.then.Longest()
	return fmt.Sprintf("%d operations, %d failed, %d unknown (%d there), %d lost or doubled, longest gap %v, longest wait %v (write %v: %v), "+
		"p99 %v then %v, %.0f/s then %.0f/s, share %.3f, %.1f dials/s, %d cuts, %d stalls",
		len(r.record), r.record.Count(availability.Failed), r.record.Count(availability.Unknown), r.truth.Found, r.truth.Lost+r.truth.Twice,
		round(r.gap()), round(longest.Wait()), longest.Write, longest.Err,
		round(r.unhurt.Quantile(0.99)), round(r.during.Quantile(0.99)),
		r.record.Rate(r.well, r.hurt), r.record.Rate(r.hurt, r.healed), r.share, r.dialed, r.cuts, r.after.Stalls-r.before.Stalls)
}

// listed names the bounds that were missed, and what was believed of each node at
// the end.
func (r *result) listed(misses []string) string {
	if len(misses) == 0 {
		return ""
	}
	var b strings.Builder
	fmt.Fprintf(&b, "; missed: %s; healed at %v", strings.Join(misses, ", "), r.healed)
	for _, n := range r.after.Nodes {
		fmt.Fprintf(&b, "; %s is %v (%v) since %v, breaker %v, %d in flight, %d picks, %d connections, %d idle %s",
			n.Addr, n.State, n.Reason, n.Since, n.Breaker, n.InFlight, n.Picks, n.Conns, n.Idle, n.Note)
	}
	return b.String()
}

func round(d time.Duration) time.Duration {
	if d < 10*time.Millisecond {
		return d.Round(10 * time.Microsecond)
	}
	return d.Round(time.Millisecond)
}

var onServers, inVirtualTime, withoutMajority table

// fenceSuffix ends the name of a fault that is measured with the commit fence.
const fenceSuffix = ", commit fence on"

// report keeps a measurement for the report.
func (g *target) report(f fault, who string, r *result) {
	tb := &onServers
	if g.virtual {
		tb = &inVirtualTime
	}
	tb.add(f.name, who,
		figure{"%s a second", 0, r.record.Rate(r.hurt, r.healed)},
		figure{"<br>%s failed", 0, float64(r.record.Count(availability.Failed))},
		figure{", %s unknown", 0, float64(r.record.Count(availability.Unknown))},
		figure{"<br>%s s", 2, r.then.Longest().Wait().Seconds()})
}

// head says what the tables mean.
const head = `# Fault matrix

While one of three nodes fails, anywriter goes on with the other two. pgx nearly stands still when its node freezes, becomes unreachable or is slow. It does about as well as anywriter when the node is killed or restarted.

This command writes the page. With ` + "`-matrix.pgx`" + ` it measures pgx's interface of anywriter instead.

    go test ./sqltest/availability -run 'TestMatrix|TestTwoOfThreeDown|TestMajorityLost' -matrix.write -count 3 -v -timeout 90m

Each figure is the median of %d runs, with their range in parentheses if they differ. They ran with pgx %s on %d cores, with nothing else running. The [benchmarks](../../docs/benchmarks.md) describe the machine.

Sixteen goroutines run autocommit INSERTs and reads of one row, in equal parts. An operation has a deadline of 2 s, or 4 s where two nodes freeze. pgx runs with a list of the three hosts, and with one ` + "`sql.DB`" + ` for each node.

The three lines of a cell are:

- the successes a second during the fault;
- the operations that failed without effect, and the writes whose outcome is unknown. pgx doesn't report outcomes, so the test classifies its errors;
- the longest time that one operation took.

The test fails if anywriter loses a row or writes one twice. If anywriter misses one of the test's bounds in real time, the fault is played up to three times, and the last counts.
`

// headPool is head for -matrix.pgx.
const headPool = `# Fault matrix of pgx's interface

These are the faults of the [fault matrix](fault-matrix.md) for a program that uses anywriter [in place of pgxpool](../../docs/guides/migrating.md#from-pgxpool). That page explains the load and the cells.
`

const headServers = `
## Three PostgreSQL servers

The goroutines try 3,200 operations a second on independent servers. A fault lasts %.0f s, and added latency %.0f s.
`

const headVirtual = `
## The simulator

The goroutines try 800 operations a second, in virtual time. A fault lasts 10 s. With the commit fence most last only 4 s, so the rates of that column aren't comparable with the others.
`

const headLost = `
## The simulator without a majority

For 10 s no node can commit. The last line of a cell is the time from the majority's return to the first successful write. Where anywriter fails fewer writes than pgx, that is only because each waits for longer.
`

// pgxVersion returns the version of the peer, or "" if go.mod can't be read.
func pgxVersion() string {
	mod, _ := os.ReadFile("../../go.mod")
	_, rest, _ := strings.Cut(string(mod), "github.com/jackc/pgx/v5 ")
	version, _, _ := strings.Cut(rest, "\n")
	return version
}

// writeReport writes the page of the interface that was measured.
func writeReport() error {
	var b strings.Builder
	path := "fault-matrix.md"
	if *asPool {
		path = "fault-matrix-pgx.md"
		b.WriteString(headPool)
	} else {
		fmt.Fprintf(&b, head, max(onServers.runs(), inVirtualTime.runs(), withoutMajority.runs()), pgxVersion(), runtime.NumCPU())
	}
	b.WriteString(onServers.section(fmt.Sprintf(headServers, phasesOf(&target{}, fault{}).hurt.Seconds(), slowTime.Seconds())))
	b.WriteString(inVirtualTime.section(headVirtual))
	b.WriteString(withoutMajority.section(headLost))
	return os.WriteFile(cmp.Or(*reportPath, path), []byte(b.String()), 0o644)
}

// TestMain looks for goroutines that are left over, and writes the report once
// everything has been measured.
func TestMain(m *testing.M) {
	flag.Parse()
	code := m.Run()
	if err := goleak.Find(); err != nil && code == 0 {
		fmt.Fprintln(os.Stderr, "goroutines are left over:", err)
		code = 1
	}
	if *write && (code == 0 || *reportPath != "") { // a failed run must not replace the page
		if err := writeReport(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}
