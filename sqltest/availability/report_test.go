package availability_test

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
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
	return fmt.Sprintf("%d operations, %d failed, %d unknown (%d there), longest gap %v, longest wait %v (write %v: %v), "+
		"p99 %v then %v, %.0f/s then %.0f/s, share %.3f, %.1f dials/s, %d cuts, %d stalls",
		len(r.record), r.record.Count(availability.Failed), r.record.Count(availability.Unknown), r.truth.Found,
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

// reported are the lines of the report, by target; reportedLost those of
// TestMajorityLost, reportedSlow of a slow node's first moments, reportedDown those
// of TestAllDown. Cells run in parallel and hold reporting to add to them.
var (
	reporting                                sync.Mutex
	reported                                 = map[string][]string{}
	reportedLost, reportedSlow, reportedDown []string
)

// finding is the time in which the first slow answers come: those of operations that
// were sent before anybody could know.
const finding = 500 * time.Millisecond

// report keeps a measurement for the report.
func (g *target) report(f fault, who string, r *result) {
	longest := r.then.Longest()
	reporting.Lock()
	defer reporting.Unlock()
	reported[g.name] = append(reported[g.name], fmt.Sprintf("| %s | %s | %d | %d | %d | %v | %v | %.0f of %.0f | %v of %v | %.0f %% | %.1f |",
		f.name, who, r.record.Count(availability.Failed), r.record.Count(availability.Unknown), r.truth.Twice+r.truth.Lost,
		round(r.gap()), round(longest.Wait()), r.record.Rate(r.hurt, r.healed), r.record.Rate(r.well, r.hurt),
		round(r.during.Quantile(0.99)), round(r.unhurt.Quantile(0.99)), 100*r.share, r.dialed))
	if f.bounds.slow {
		first := r.record.Between(r.hurt, r.hurt.Add(finding))
		slow := 0
		for _, op := range first {
			if op.Wait() >= 100*time.Millisecond {
				slow++
			}
		}
		reportedSlow = append(reportedSlow, fmt.Sprintf("| %s | %s | %s | %.0f of %.0f | %v of %v | %d |", g.name, f.name, who,
			r.record.Rate(r.hurt, r.hurt.Add(finding)), r.record.Rate(r.well, r.hurt), round(first.Quantile(0.99)), round(r.unhurt.Quantile(0.99)), slow))
	}
}

// head says what the tables mean.
const head = `# Fault matrix

While one of three nodes fails, anywriter goes on with the other two. It writes no row twice,
and only writes that were under way on the failed node stay unknown. pgx nearly stands still
when its node freezes, becomes unreachable or is slow.

The tables show how a program fares while one of three nodes fails: with anywriter, with pgx and a list
of the three hosts, and with pgx and one sql.DB for each node, used in turn. 16
goroutines begin an operation every 5 ms each: half are INSERTs outside a transaction,
half read one row. An operation has a deadline of 2 s, or 4 s where two nodes freeze,
because the driver gives up the second one after 2 s at the earliest. The fault lasts
%v, a slow node is slow for %v. Made by

    go test ./sqltest/availability -run 'TestMatrix|TestTwoOfThree|TestMajorityLost|TestAllDown' -matrix.write -v -timeout 60m

on %s with pgx %s. Client and servers share %d cores, so compare rows of the same table only. In
virtual time, with an operation every 20 ms, no duration depends on the machine, but
counts may differ a little from run to run.

- **failed**: operations that ended in an error and certainly had no effect: reads, and
  writes that weren't sent or were refused.
- **unknown**: writes whose answer was lost. pgx doesn't report that; its errors are
  classified by their SQLSTATE, by "safe to retry", and by whether there was a connection.
- **wrong**: rows that were written twice, and acknowledged rows that are missing.
- **gap**: the longest time without any success. **wait**: the longest time that one
  operation took. Both from the beginning of the fault.
- **ok/s**: successes per second during the fault, and before it. **p99**: the 99th
  percentile of the operations' durations, likewise.
- **share**: the part of the operations (with pgx, of the messages) that the node gets
  ten seconds after its return. **dials/s**: connections opened to it per second from the
  beginning of the fault on, cancel requests included.
`

// headPool is head for -matrix.pgx.
const headPool = `# Fault matrix of pgx's interface

A program fares as well with pgx's interface as with database/sql. These are the faults of the
[fault matrix](fault-matrix.md) for a program that uses anywriter
[in place of pgxpool](../guides/migrating.md#from-pgxpool). That page explains the load and the columns. Made by

    go test ./sqltest/availability -run 'TestMatrix|TestTwoOfThree|TestMajorityLost|TestAllDown' -matrix.write -matrix.pgx -v -timeout 60m
`

// headSlow says what the table of a slow node's first moments means.
const headSlow = `
## A slow node's first %v

anywriter avoids a slow node after its first slow answers. This is the beginning of the
faults in the tables above. Operations that were sent to the node
before its first slow answer are slow themselves; **slow** is the number of operations
that took 100 ms or longer.

| nodes | fault | driver | ok/s | p99 | slow |
|---|---|---|---|---|---|
`

// headLost says what the table of lost majorities means.
const headLost = `
## The simulator without a majority

With anywriter reads go on, and writes succeed soon after the majority is back.
A commit needs a majority of the nodes: while two of three are down, for 10 s, the
third one can read but not commit. In virtual time, with the same operations as above.

- **writes in vain**: writes that failed and certainly had no effect.
- **writes again**: the time from the return of the majority to the first successful write.

| fault | driver | reads failed | longest read | writes in vain | unknown | wrong | wait | writes again | share | dials/s |
|---|---|---|---|---|---|---|---|---|---|---|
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
		fmt.Fprintf(&b, head, phasesOf(&target{}, fault{}).hurt, slowTime, "Linux", pgxVersion(), runtime.NumCPU())
	}
	for _, name := range slices.Sorted(maps.Keys(reported)) {
		fmt.Fprintf(&b, "\n## %s\n\n", name)
		b.WriteString("| fault | driver | failed | unknown | wrong | gap | wait | ok/s | p99 | share | dials/s |\n|---|---|---|---|---|---|---|---|---|---|---|\n")
		for _, l := range reported[name] {
			b.WriteString(l + "\n")
		}
	}
	fmt.Fprintf(&b, headSlow, finding)
	for _, l := range reportedSlow {
		b.WriteString(l + "\n")
	}
	b.WriteString(headLost)
	for _, l := range reportedLost {
		b.WriteString(l + "\n")
	}
	b.WriteString("\n## All nodes down\n\nAn operation without a deadline fails after a second, and the next one succeeds soon after a\nnode is back. Operations run one after the other while all nodes are down, and after one or more of them have returned.\n\n" +
		"| nodes | driver | ErrNoNode after | first success after their return |\n|---|---|---|---|\n")
	for _, l := range reportedDown {
		b.WriteString(l + "\n")
	}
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
