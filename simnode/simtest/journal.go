package simtest

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/anywriter/anywriter/internal/stmtclass"
	"github.com/anywriter/anywriter/simnode/hook"
)

// The bounds of a failed test's log: about one screen.
const (
	keptStatements = 30
	keptEvents     = 20
	keptArgs       = 12
	textRunes      = 300
	argRunes       = 40
)

// journal keeps the last statements of a cluster.
type journal struct {
	began time.Time

	mu    sync.Mutex
	count int
	ring  [keptStatements]entry
}

// entry is a statement that has ended. It is put into words only if the test fails.
type entry struct {
	at      time.Duration
	session hook.Session
	sql     string
	args    []hook.Value
	result  hook.Result
}

func (j *journal) hooks() hook.Set { return hook.Set{After: j.add} }

func (j *journal) add(s hook.Statement, r hook.Result) {
	if isProbe(s.SQL) {
		return
	}
	e := entry{at: time.Since(j.began), session: s.Session, sql: s.SQL, result: r}
	if s.Args != nil {
		e.args = s.Args()
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.ring[j.count%keptStatements] = e
	j.count++
}

// isProbe reports whether a driver has sent a statement to see how a node or a connection is.
func isProbe(sql string) bool {
	probe := stmtclass.ProbeOf(sql)
	return probe == stmtclass.NodeProbe || probe == stmtclass.SessionProbe || stmtclass.Classify(sql).Class == stmtclass.Empty
}

// clone returns the statements so far. A test's log must not show those that the end of its cluster cuts off.
func (j *journal) clone() *journal {
	j.mu.Lock()
	defer j.mu.Unlock()
	return &journal{began: j.began, count: j.count, ring: j.ring}
}

// String lists the statements in the order of their ends.
func (j *journal) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.count == 0 {
		return "the database has had no statement"
	}
	first := max(j.count-keptStatements, 0)
	var b strings.Builder
	if b.WriteString("statements"); first > 0 {
		fmt.Fprintf(&b, " (the last %d of %d)", keptStatements, j.count)
	}
	b.WriteString(":")
	for i := first; i < j.count; i++ {
		b.WriteString("\n" + j.ring[i%keptStatements].String())
	}
	return b.String()
}

// String gives one line, whose first columns are those of a simnode.Event.
func (e *entry) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%10.3fs node/%-5d pid %-5d %s", e.at.Seconds(), e.session.Node, e.session.PID, shorten(stmtclass.Tidy(e.sql), textRunes))
	for i, arg := range e.args {
		switch {
		case i == keptArgs:
			b.WriteString(" …")
		case i > keptArgs:
		case arg.Null:
			fmt.Fprintf(&b, " $%d=NULL", i+1)
		default:
			fmt.Fprintf(&b, " $%d=%q", i+1, shorten(arg.Text, argRunes))
		}
	}
	outcome := e.result.Tag
	if e.result.Code != "" {
		outcome = "ERROR " + e.result.Code + ": " + shorten(e.result.Message, textRunes)
	}
	if e.result.Cut {
		outcome = strings.TrimSpace(outcome + " (the connection is cut)")
	}
	return b.String() + " → " + outcome
}

func shorten(text string, runes int) string {
	if short := fmt.Sprintf("%.*s", runes, text); len(short) < len(text) {
		return short + "…"
	}
	return text
}

// faults lists the faults of the cluster and what they have done, after a line break; "" without any.
func (db *DB) faults() string {
	var lines, events []string
	if db.attempts != nil {
		lines = append(lines, fmt.Sprintf("FailFirstAttempts is on, and has failed %d commits with 40001", db.attempts.failures()))
	}
	for _, fault := range db.Sim.Injections() {
		lines = append(lines, fault.String())
	}
	for _, e := range db.Sim.Events() {
		if !slices.Contains([]string{"phase", "lease", "lease-lost"}, e.Kind) { // each start has these
			events = append(events, e.String())
		}
	}
	if lines = append(lines, events[max(len(events)-keptEvents, 0):]...); len(lines) == 0 {
		return ""
	}
	return "\nfaults:\n" + strings.Join(lines, "\n")
}
