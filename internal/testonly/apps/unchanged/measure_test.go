package unchanged

import (
	"flag"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	measure = flag.Bool("measure", false, "run TestMeasure, which takes about 15 minutes")
	rounds  = flag.Int("rounds", 3, "how often TestMeasure plays each fault")
	turns   = flag.Int("turns", 20, "how many turns each driver gets when TestMeasure compares the throughput")
)

// TestMeasure prints two tables in Markdown, and logs the errors behind them. It fails only if the
// driver has left an orphan, or has lost or doubled a write.
//
//	ANYWRITER_MULTIMASTER_BIN=… go test -C internal/testonly/apps ./unchanged -run TestMeasure -measure -v -timeout 30m
//
// The three clients run at once, and all of them write on the node that fails. A request counts as in
// flight if it had begun before the fault took effect. Patroni's restart and switchover take effect
// late, and may meet no request. With a deadline shorter than the pause, waiting requests would fail
// with either driver.
func TestMeasure(t *testing.T) {
	if !*measure {
		t.Skip("a measurement: run it with -measure")
	}
	require.Positive(t, *turns, "-turns")
	var r report
	faults := []string{noFault, "kill", "restart", "freeze", "partition"}
	for _, c := range []clusterKind{
		{name: "simulator", start: startSimulator, faults: faults},
		{name: "Patroni", start: startPatroni, faults: append(faults, "switchover"), reuse: true},
		{name: "multimaster", start: startMultimaster, faults: faults},
	} {
		t.Run(c.name, func(t *testing.T) { r.measureCluster(t, c) })
	}
	fmt.Print(&r)
}

// clusterKind is a kind of cluster to measure on.
type clusterKind struct {
	name  string
	start func(*testing.T) *testbed
	// faults are the names of the faults to play.
	faults []string
	// reuse is set if all runs share one cluster, because it takes long to start.
	reuse bool
}

// report collects the rows of the tables.
type report struct {
	throughputRows, faultRows []string
	// totals sums up all runs with a fault, in the order of columns.
	totals [len(columns)]tally
}

var columns = [...]client{pgxClient, noKeys, fenced}

func (r *report) measureCluster(t *testing.T, c clusterKind) {
	start := func(t *testing.T) *testbed {
		b := c.start(t)
		b.installFence(t)
		return b
	}
	if c.reuse {
		shared := start(t)
		start = func(*testing.T) *testbed { return shared }
	}
	t.Run("throughput", func(t *testing.T) { r.measureThroughput(t, start(t), c.name) })
	for _, fault := range c.faults {
		t.Run(fault, func(t *testing.T) { r.measureFault(t, start, c.name, fault) })
	}
}

// turnTime is the length of a turn. The drivers take turns, because the machine's speed varies.
const turnTime = 500 * time.Millisecond

func (r *report) measureThroughput(t *testing.T, b *testbed, cluster string) {
	_, pgxAddrs := b.writerFirst(t, b.addrs)
	theirs, ours := b.startPrograms(t, pgxClient, pgxAddrs, 0), b.startPrograms(t, noKeys, b.addrs, 0)
	for i, name := range []string{"shop", "queue"} {
		pair := [2]*load{theirs[i], ours[i]}
		for _, l := range pair {
			l.saturate(turnTime) // opens the connections, and prepares the statements
		}
		var sums [2]float64
		var ratios []float64
		for turn := range *turns {
			var rates [2]float64
			for _, j := range []int{turn % 2, 1 - turn%2} {
				rates[j] = pair[j].saturate(turnTime)
				sums[j] += rates[j]
			}
			ratios = append(ratios, rates[1]/rates[0])
		}
		slices.Sort(ratios)
		n := len(ratios)
		row := fmt.Sprintf("| %s | %s | %.0f | %.0f | %.2f | %.2f–%.2f |",
			cluster, name, sums[0]/float64(n), sums[1]/float64(n), sums[1]/sums[0], ratios[n/4], ratios[n-1-n/4])
		for j, l := range pair {
			s := b.audit(t, span{}, l)
			judge(t, columns[j], s)
			row += fmt.Sprintf(" %d, %d |", s.failed(), s.jobsTwice)
		}
		r.throughputRows = append(r.throughputRows, row)
	}
}

// faultOffsets are the times from a burst to the fault, so that each round meets the requests at another
// stage. The first is within a job, so that a single round has transactions in flight.
var faultOffsets = [...]time.Duration{2 * jobTime / 3, 4 * jobTime / 3, 0}

func (r *report) measureFault(t *testing.T, start func(*testing.T) *testbed, cluster, fault string) {
	var sums [len(columns)]tally
	for round := range *rounds {
		t.Run(fmt.Sprint(round+1), func(t *testing.T) {
			offset := faultOffsets[round%len(faultOffsets)]
			tallies := start(t).run(t, fault, offset, columns[:]...)
			for i, c := range columns {
				judge(t, c, tallies[c])
				sums[i].add(tallies[c])
			}
		})
	}
	r.faultRows = append(r.faultRows, faultRow(cluster, fault, sums))
	if fault == noFault {
		return
	}
	for i, s := range sums {
		r.totals[i].add(s)
	}
}

func faultRow(cluster, fault string, sums [len(columns)]tally) string {
	row := fmt.Sprintf("| %s | %s | %d |", cluster, fault, sums[0].requests)
	var jobsTwice, orphans []string
	for _, s := range sums {
		row += fmt.Sprintf(" %d + %d, %.1f s |", len(s.inFlight), len(s.others), s.pause.Seconds())
		jobsTwice = append(jobsTwice, fmt.Sprint(s.jobsTwice))
		orphans = append(orphans, fmt.Sprint(s.orphans))
	}
	return row + " " + strings.Join(jobsTwice, ", ") + " | " + strings.Join(orphans, ", ") + " |"
}

func (r *report) String() string {
	lines := slices.Concat(
		[]string{
			"",
			"| cluster | program | requests a second, pgx | anywriter | ratio | middle half of the turns | failed requests and repeated jobs, pgx | anywriter |",
			"|---|---|---|---|---|---|---|---|",
		},
		r.throughputRows,
		[]string{
			"",
			"| cluster | fault | requests | pgx | anywriter | with `commit_fence=table` | repeated jobs | orphans |",
			"|---|---|---|---|---|---|---|---|",
		},
		r.faultRows,
		[]string{faultRow("all", "all faults", r.totals), "", ""},
	)
	return strings.Join(lines, "\n")
}

// judge logs a tally with its errors, and checks the driver's data.
func judge(t *testing.T, c client, s tally) {
	t.Helper()
	t.Logf("%s: %d requests, pause %.1f s, %+v%s%s", c.name, s.requests, s.pause.Seconds(), s.damage,
		listErrors("in flight", s.inFlight), listErrors("other", s.others))
	if c != pgxClient {
		assert.Equal(t, damage{jobsTwice: s.jobsTwice}, s.damage, c.name)
	}
}

// variable matches what differs between errors of one kind, such as ports. It leaves an SQLSTATE alone.
var variable = regexp.MustCompile(`SQLSTATE \w+|\d+`)

// listErrors returns a line for each kind of error.
func listErrors(label string, errs []error) (lines string) {
	counts := map[string]int{}
	for _, err := range errs {
		counts[variable.ReplaceAllStringFunc(strings.Join(strings.Fields(err.Error()), " "), func(match string) string {
			if strings.HasPrefix(match, "SQLSTATE") {
				return match
			}
			return "N"
		})]++
	}
	for _, text := range slices.Sorted(maps.Keys(counts)) {
		lines += fmt.Sprintf("\n%d %s: %s", counts[text], label, text)
	}
	return lines
}
