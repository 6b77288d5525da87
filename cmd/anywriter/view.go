package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/sqltest/workload"
)

// frame is everything that one drawing shows.
type frame struct {
	page   string // the address of --http, or ""
	flags  demoFlags
	stats  workload.Stats
	nodes  []shownNode
	head   int
	faults []simnode.Fault
	log    uint64
}

const headLegend = "The head is the storage process that puts all commits in order."

// bankRows describes the bank's work and the log that it has written.
func (f frame) bankRows() []string {
	s := f.stats
	return []string{
		fmt.Sprintf("bank    %d clients  %d operations  %d retried", demoClients, s.Ops, s.Retries),
		fmt.Sprintf("        %d safe failures  %d unknown  %d given up after conflicts", s.SafeFailures, s.Unknown, s.Conflicts),
		fmt.Sprintf("        p50 %-7v  p99 %-7v  longest gap %-7v  longest wait %v", short(s.P50), short(s.P99), short(s.LongestGap), short(s.LongestWait)),
		fmt.Sprintf("log     %d records, ordered by head %d", f.log, f.head),
	}
}

// nodeTable returns a header and a row for each node. opsPerSecond is in the order of the nodes.
func (f frame) nodeTable(opsPerSecond []float64) []string {
	rows := []string{"node process  driver     breaker   in-fl ops/s     p50     p99 conflicts retries"}
	for i, node := range f.nodes {
		n := node.driver
		rows = append(rows, fmt.Sprintf("%4d %-8s %-10s %-9s %5d %5.0f %7s %7s %9d %7d",
			node.number, node.process.State, n.State, n.Breaker, n.InFlight, opsPerSecond[i], short(n.P50), short(n.P99), n.Conflicts, n.Retries))
	}
	return rows
}

// shownNode is one node: the process as it is, and what the driver makes of it.
type shownNode struct {
	number  int
	process simnode.Status
	driver  cluster.NodeStats
}

// view shows frames.
type view interface {
	interval() time.Duration
	draw(frame)
}

// newView redraws a screen on a terminal and prints lines elsewhere.
func newView(w io.Writer, plain bool) view {
	if _, _, terminal := terminalSize(w); plain || !terminal {
		return &lines{w: w}
	}
	return &screen{w: w, size: func() (columns, rows int) {
		columns, rows, _ = terminalSize(w)
		return columns, rows
	}}
}

// rateWindow is how far back rates look: long enough to be readable.
const rateWindow = time.Second

// rates turns the nodes' counters into operations per second over the last
// rateWindow.
type rates struct{ samples []sample }

// sample is every node's count of operations at a time of the run.
type sample struct {
	at  time.Duration
	ops map[int]int64 // by the node's number
}

func (r *rates) next(f frame) []float64 {
	now := sample{at: f.stats.Elapsed, ops: map[int]int64{}}
	for _, n := range f.nodes {
		now.ops[n.number] = n.driver.Ops
	}
	if r.samples == nil {
		r.samples = []sample{{}} // the run began with nothing
	}
	r.samples = append(r.samples, now)
	for len(r.samples) > 2 && now.at-r.samples[1].at >= rateWindow {
		r.samples = r.samples[1:]
	}
	oldest := r.samples[0]
	out := make([]float64, len(now.ops))
	if seconds := (now.at - oldest.at).Seconds(); seconds > 0 {
		for i, n := range f.nodes {
			out[i] = float64(now.ops[n.number]-oldest.ops[n.number]) / seconds
		}
	}
	return out
}

// lines prints the figures every second, and each change of a fault.
type lines struct {
	w      io.Writer
	rates  rates
	faults []simnode.Fault
	begun  bool
}

func (*lines) interval() time.Duration { return time.Second }

func (l *lines) draw(f frame) {
	if !l.begun {
		l.begun = true
		_, _ = fmt.Fprintf(l.w, "bank of %d clients on %d nodes for %v\nseed %d, sabotage %v\n%s\n",
			demoClients, f.flags.nodes, f.flags.duration, f.flags.seed, f.flags.sabotage, headLegend)
	}
	_, _ = fmt.Fprintf(l.w, "\nafter %.1fs\n", f.stats.Elapsed.Seconds())
	for i, planned := range f.faults {
		if l.faults != nil && l.faults[i] == planned || l.faults == nil && !planned.Fired {
			continue
		}
		_, _ = fmt.Fprintf(l.w, "fault %v\n", planned)
	}
	l.faults = f.faults
	_, _ = fmt.Fprintln(l.w, strings.Join(slices.Concat(f.bankRows(), f.nodeTable(l.rates.next(f))), "\n"))
}

// screen redraws a terminal four times a second.
type screen struct {
	w     io.Writer
	size  func() (columns, rows int) // asked before each drawing: windows are resized
	rates rates
	begun bool
}

func (*screen) interval() time.Duration { return 250 * time.Millisecond }

const (
	clearScreen = "\x1b[2J"
	cursorHome  = "\x1b[H"
	clearLine   = "\x1b[K"
	clearBelow  = "\x1b[J"
)

func (s *screen) draw(f frame) {
	var b strings.Builder
	if !s.begun {
		s.begun = true
		b.WriteString(clearScreen)
	}
	b.WriteString(cursorHome)
	columns, rows := s.size()
	content := s.content(f)
	if f.page != "" {
		content = append([]string{f.page}, content...)
	}
	if rows > 1 && len(content) > rows-1 { // the cursor needs the last row, else the screen scrolls
		content = content[:rows-1]
	}
	for _, line := range content {
		if runes := []rune(line); columns > 0 && len(runes) > columns {
			line = string(runes[:columns])
		}
		// Cleared before it is written: after the last column the cursor still
		// stands on it, and clearing there would take the last letter away.
		b.WriteString(clearLine + line + "\r\n")
	}
	b.WriteString(clearBelow)
	_, _ = io.WriteString(s.w, b.String())
}

func (s *screen) content(f frame) []string {
	elapsed, total := f.stats.Elapsed, f.flags.duration
	out := []string{fmt.Sprintf("anywriter demo  %s %6.1fs of %v  seed %d", bar(elapsed, total), elapsed.Seconds(), total, f.flags.seed), ""}
	out = append(out, f.bankRows()...)
	out = append(out, "        "+headLegend, "")
	out = append(out, f.nodeTable(s.rates.next(f))...)
	out = append(out, "", "faults")
	for _, fault := range withoutOldFaults(f.faults) {
		out = append(out, "  "+fault.String())
	}
	return out
}

// pastFaults is how many of the faults that are over stay on the screen.
const pastFaults = 3

// withoutOldFaults leaves out the faults that are over, except for the last pastFaults.
func withoutOldFaults(faults []simnode.Fault) (shown []simnode.Fault) {
	over := 0
	for _, fault := range slices.Backward(faults) {
		if fault.Healed {
			over++
		}
		if !fault.Healed || over <= pastFaults {
			shown = append(shown, fault)
		}
	}
	slices.Reverse(shown)
	return shown
}

// bar draws how much of the run is over.
func bar(elapsed, total time.Duration) string {
	const width = 16
	full := min(int(width*elapsed/total), width)
	return "[" + strings.Repeat("#", full) + strings.Repeat(".", width-full) + "]"
}

// short rounds a duration to three digits or so.
func short(d time.Duration) time.Duration {
	switch {
	case d >= time.Second:
		return d.Round(10 * time.Millisecond)
	case d >= time.Millisecond:
		return d.Round(100 * time.Microsecond)
	default:
		return d.Round(time.Microsecond)
	}
}

// terminalColumns is the width that the demo's output fits into.
const terminalColumns = 80

// wrapWords breaks a text into lines of at most width bytes. A longer word gets a line of its own.
func wrapWords(text string, width int) (wrapped []string) {
	for word := range strings.FieldsSeq(text) {
		if last := len(wrapped) - 1; last >= 0 && len(wrapped[last])+len(word) < width {
			wrapped[last] += " " + word
		} else {
			wrapped = append(wrapped, word)
		}
	}
	return wrapped
}
