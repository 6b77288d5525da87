package page

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/internal/simsupport/secret"
	"github.com/anywriter/anywriter/internal/stmtclass"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/hook"
)

// Application is the application_name of the page's own driver, which counts its statements itself.
const Application = "anywriter-page"

const (
	// keptStatements is a few transactions of several clients.
	keptStatements = 40
	// longestText is how many bytes of a statement or of an error are kept: a few lines.
	longestText = 600
)

// statement is a client's statement as the browser sees it.
type statement struct {
	ID      int       `json:"id"`
	Time    time.Time `json:"time"`
	Node    int       `json:"node"`
	PID     uint32    `json:"pid"`
	SQL     string    `json:"sql"`
	Outcome string    `json:"outcome"`
	Failed  bool      `json:"failed"`
	Millis  *float64  `json:"ms"` // nil if it has failed before it ran
}

// load is the statements that a node has answered, and the time that they took.
type load struct {
	statements, failed, timed int64
	spent                     time.Duration
}

// clients records what the simulator's clients do. A statement costs three short locks and no allocation.
type clients struct {
	mu     sync.Mutex
	begun  map[uint32]time.Time // by PID
	loads  map[int]load         // by node, since the last take
	count  int
	latest [keptStatements]ended // a ring
}

// ended is a statement in the ring.
type ended struct {
	at            time.Time
	spent         time.Duration // negative if it is unknown
	node          int
	pid           uint32
	sql, tag      string
	code, message string
	cut           bool
}

func (e *ended) failed() bool { return e.cut || e.code != "" }

func newClients() *clients { return &clients{begun: map[uint32]time.Time{}, loads: map[int]load{}} }

// watch records the statements of a simulator's clients until stop is called.
func (c *clients) watch(sim *simnode.Sim) (stop func()) {
	unhook, unwatch := sim.Intercept(hook.Set{Before: c.before, After: c.after}), friend.Of(sim).WatchAdminSQL(sim, c.record)
	return func() { unhook(); unwatch() }
}

// ignored is true for the page's own driver, and for the probes of any anywriter driver.
func ignored(s hook.Statement) bool {
	return s.Application == Application || stmtclass.ProbeOf(s.SQL) == stmtclass.NodeProbe
}

func (c *clients) before(_ context.Context, s hook.Statement) hook.Action {
	if !ignored(s) {
		now := time.Now()
		c.mu.Lock()
		c.begun[s.PID] = now
		c.mu.Unlock()
	}
	return hook.Action{}
}

func (c *clients) after(s hook.Statement, r hook.Result) {
	if ignored(s) {
		return
	}
	spent := time.Duration(-1)
	c.mu.Lock()
	if begun, ok := c.begun[s.PID]; ok {
		delete(c.begun, s.PID)
		spent = time.Since(begun)
	}
	c.mu.Unlock()
	c.record(s, r, spent)
}

// record adds a statement that has ended. spent is negative if it is unknown.
func (c *clients) record(s hook.Statement, r hook.Result, spent time.Duration) {
	e := ended{time.Now(), spent, s.Node, s.PID, shortened(strings.TrimSpace(s.SQL)), r.Tag, r.Code, shortened(r.Message), r.Cut}
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.loads[s.Node]
	l.statements++
	if e.failed() {
		l.failed++
	}
	if spent >= 0 {
		l.timed, l.spent = l.timed+1, l.spent+spent
	}
	c.loads[s.Node], c.latest[c.count%keptStatements] = l, e
	c.count++
}

func shortened(text string) string {
	if len(text) <= longestText {
		return text
	}
	return strings.ToValidUTF8(text[:longestText], "") + "…"
}

// take returns each node's load since the last call, and the latest statements without their secrets, the newest first.
func (c *clients) take() (loads map[int]load, statements []statement) {
	c.mu.Lock()
	loads, latest, count := c.loads, c.latest, c.count
	c.loads = map[int]load{}
	c.mu.Unlock()
	statements = []statement{}
	for id := count; id > max(count-keptStatements, 0); id-- {
		e := latest[(id-1)%keptStatements]
		s := statement{ID: id, Time: e.at, Node: e.node, PID: e.pid, SQL: secret.HideInSQL(e.sql), Outcome: e.tag, Failed: e.failed()}
		if e.cut {
			s.Outcome = "connection cut"
		} else if e.code != "" {
			s.Outcome = fmt.Sprintf("%s (%s)", secret.HideInError(e.message, e.sql), e.code)
		}
		if e.spent >= 0 {
			s.Millis = new(e.spent.Seconds() * 1000)
		}
		statements = append(statements, s)
	}
	return loads, statements
}
