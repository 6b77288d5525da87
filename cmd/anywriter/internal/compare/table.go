package compare

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Result is what a run has measured.
type Result struct {
	Config Config
	// Columns are the single writer with pgx and with the driver, then the same of the other cluster.
	Columns []Column
}

// Column has the figures of one client on one cluster.
type Column struct {
	Title, Endpoint string
	// Writers counts the nodes that take writes, WritersUsed those that got the client's before
	// the first fault.
	Writers, WritersUsed int
	// Killed and Frozen are the longest times without an acknowledged write after these faults.
	Killed, Frozen time.Duration
	// Stale counts the reads that missed the write that was acknowledged last.
	Writes, FailedWrites, Reads, FailedReads, Stale int
	// Lost counts the acknowledged writes that are missing at the end.
	Lost int
	// Pools, Resets and Unknown count what the application had to do: keep pools, reset one, and find out whether a write happened.
	Pools, Resets, Unknown int
}

// String returns a Markdown table, and what was assumed.
func (r *Result) String() string { return markdown(r.Rows()) + "\n" + r.Method() }

// Rows returns the table's cells. The first row is the header, and each row begins with its label.
func (r *Result) Rows() [][]string {
	cfg := r.Config
	return [][]string{
		r.row("", func(c Column) string { return c.Title }),
		r.row("write capability: nodes that take writes", func(c Column) string { return of(c.Writers, cfg.Nodes) }),
		r.row("write capability: nodes that the client writes to", func(c Column) string { return strconv.Itoa(c.WritersUsed) }),
		r.row("endpoint: what the client is given", func(c Column) string { return c.Endpoint }),
		r.row("failover: longest time without a write, node killed", func(c Column) string { return seconds(c.Killed) }),
		r.row("failover: the same, node frozen", func(c Column) string { return seconds(c.Frozen) }),
		r.row("failover: assumed promotion + endpoint delay", func(c Column) string {
			if c.Writers > 1 {
				return "none"
			}
			return fmt.Sprintf("%v + %v", cfg.PromoteAfter, cfg.EndpointDelay)
		}),
		r.row("replication: stale reads", func(c Column) string { return of(c.Stale, c.Reads-c.FailedReads) }),
		r.row("replication: acknowledged writes lost", func(c Column) string { return of(c.Lost, c.Writes-c.FailedWrites) }),
		r.row("availability: failed writes", func(c Column) string { return of(c.FailedWrites, c.Writes) }),
		r.row("availability: failed reads", func(c Column) string { return of(c.FailedReads, c.Reads) }),
		r.row("the application had to: keep pools", func(c Column) string { return strconv.Itoa(c.Pools) }),
		r.row("the application had to: reset a pool on a replica", func(c Column) string { return strconv.Itoa(c.Resets) }),
		r.row("the application had to: check writes of unknown outcome", func(c Column) string { return strconv.Itoa(c.Unknown) }),
	}
}

// Method describes the load and the faults.
func (r *Result) Method() string {
	cfg := r.Config
	return fmt.Sprintf("Each client began %d writes and %[1]d reads a second for %v, each with a deadline of %v.\n"+
		"Node %d lagged by %v for %v. Then node 1 was killed and node 2 frozen, each for %v.\n",
		int(time.Second/tick), cfg.Duration(), deadline, cfg.Nodes, lag, lagFor, cfg.PromoteAfter+recovery)
}

func (r *Result) row(label string, cell func(Column) string) []string {
	out := []string{label}
	for _, c := range r.Columns {
		out = append(out, cell(c))
	}
	return out
}

func of(part, all int) string { return fmt.Sprintf("%d of %d", part, all) }

func seconds(d time.Duration) string { return fmt.Sprintf("%.2f s", d.Seconds()) }

// markdown aligns the cells. The first row is the header.
func markdown(rows [][]string) string {
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], len(cell))
		}
	}
	var b strings.Builder
	for n, row := range rows {
		for i, cell := range row {
			fmt.Fprintf(&b, "| %-*s ", widths[i], cell)
		}
		b.WriteString("|\n")
		if n == 0 {
			for _, width := range widths {
				b.WriteString("|" + strings.Repeat("-", width+2))
			}
			b.WriteString("|\n")
		}
	}
	return b.String()
}
