package availability_test

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/sqltest/availability"
)

var (
	write      = flag.Bool("matrix.write", false, "measure for longer, beside peers, and write docs/internals/fault-matrix.md; with -matrix.pgx, docs/internals/fault-matrix-pgx.md")
	reportPath = flag.String("matrix.report", "", "where -matrix.write writes instead")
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

// table is a table of the report, with a row for each fault and a column for each driver. The log
// has further figures of each measurement.
type table struct {
	mu              sync.Mutex // Cells may run in parallel.
	faults, drivers []string
	cells           map[[2]string]string
}

var onServers, inVirtualTime, withoutMajority table

// fenceSuffix ends the name of a fault that is measured with the commit fence.
const fenceSuffix = ", commit fence on"

// add sets a cell. A measurement with the commit fence gets a column of its own.
func (tb *table) add(fault, driver, cell string) {
	fault, fenced := strings.CutSuffix(fault, fenceSuffix)
	if fenced {
		driver += fenceSuffix
	}
	tb.mu.Lock()
	defer tb.mu.Unlock()
	if tb.cells == nil {
		tb.cells = map[[2]string]string{}
	}
	if !slices.Contains(tb.faults, fault) {
		tb.faults = append(tb.faults, fault)
	}
	if !slices.Contains(tb.drivers, driver) {
		tb.drivers = append(tb.drivers, driver)
	}
	tb.cells[[2]string{fault, driver}] = cell
}

// section returns the table in Markdown below its head, or nothing if the table is empty.
func (tb *table) section(head string) string {
	if len(tb.faults) == 0 {
		return ""
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n| fault | %s |\n|---|%s\n", head, strings.Join(tb.drivers, " | "), strings.Repeat("---|", len(tb.drivers)))
	for _, fault := range tb.faults {
		row := []string{fault}
		for _, driver := range tb.drivers {
			row = append(row, tb.cells[[2]string{fault, driver}])
		}
		fmt.Fprintf(&b, "| %s |\n", strings.Join(row, " | "))
	}
	return b.String()
}

// report keeps a measurement for the report.
func (g *target) report(f fault, who string, r *result) {
	tb := &onServers
	if g.virtual {
		tb = &inVirtualTime
	}
	longest := r.then.Longest()
	cell := matrixCell(r.record.Rate(r.hurt, r.healed), r.record.Rate(r.well, r.hurt),
		r.record.Count(availability.Failed), r.record.Count(availability.Unknown), longest.Wait())
	tb.add(f.name, who, cell)
}

func matrixCell(rate, rateBefore float64, failed, unknown int, longest time.Duration) string {
	return fmt.Sprintf("%.0f/%.0f, %d+%d, %.2fs", rate, rateBefore, failed, unknown, longest.Seconds())
}

func majorityCell(failedReads, failedWrites, unknown int, writesAgain string) string {
	return fmt.Sprintf("%d, %d+%d, %s", failedReads, failedWrites, unknown, writesAgain)
}

// head says what the tables mean.
const head = `# Fault matrix

While one of three nodes fails, anywriter goes on with the other two. pgx nearly stands still when its node freezes, becomes unreachable or is slow. It does about as well as anywriter when the node is killed or restarted.

This command writes the page. With ` + "`-matrix.pgx`" + ` it measures pgx's interface of anywriter instead.

    go test ./sqltest/availability -run 'TestMatrix|TestTwoOfThreeDown|TestMajorityLost' -matrix.write -v -timeout 60m

Each cell is from one run, with pgx %s, on %d cores. The [benchmarks](../benchmarks.md) describe the machine, and show how much runs differ.

Sixteen goroutines run autocommit INSERTs and reads of one row, in equal parts. An operation has a deadline of 2 s, or 4 s where two nodes freeze. pgx runs with a list of the three hosts, and with one ` + "`sql.DB`" + ` for each node.

A cell such as "3000/3200, 2+5, 0.60s" has:

- the successes a second during the fault, and before it. A low rate before the fault means that the machine was busy;
- the operations that failed without effect, plus the writes whose outcome is unknown. pgx doesn't report outcomes, so the test classifies its errors;
- the longest time that one operation took.

The test fails if anywriter loses a row or writes one twice. If anywriter misses one of the test's bounds in real time, the fault is played up to three times, and the last counts.
`

// headPool is head for -matrix.pgx.
const headPool = `# Fault matrix of pgx's interface

These are the faults of the [fault matrix](fault-matrix.md) for a program that uses anywriter [in place of pgxpool](../guides/migrating.md#from-pgxpool). That page explains the load and the cells.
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

For 10 s no node can commit. A cell has the failed reads, the failed plus the unknown writes, and the time from the majority's return to the first successful write. anywriter fails fewer writes than pgx only because each waits for longer.
`

// headKept begins the end of the page, which is measured with a driver that this module doesn't import.
const headKept = "\n## Failover of a single writer\n"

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
	path := "../../docs/internals/fault-matrix.md"
	if *asPool {
		path = "../../docs/internals/fault-matrix-pgx.md"
		b.WriteString(headPool)
	} else {
		fmt.Fprintf(&b, head, pgxVersion(), runtime.NumCPU())
	}
	b.WriteString(onServers.section(fmt.Sprintf(headServers, phasesOf(&target{}, fault{}).hurt.Seconds(), slowTime.Seconds())))
	b.WriteString(inVirtualTime.section(headVirtual))
	b.WriteString(withoutMajority.section(headLost))
	old, _ := os.ReadFile(path) // a page that is missing has nothing to keep
	if _, section, ok := strings.Cut(string(old), headKept); ok {
		b.WriteString(headKept + section)
	}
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
	if code == 0 && *write {
		if err := writeReport(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}
