package simnode

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/anywriter/anywriter/internal/stmtclass"
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/world/evlog"
)

// Selector says which statements a fault meets. Case, comments and the width of white space
// don't count. A text of several commands is one statement.
type Selector struct {
	text  string
	like  *regexp.Regexp
	drawn bool // share counts
	share float64
}

// Statements selects the statements whose text matches a pattern as LIKE reads it: %
// stands for anything, _ for one character, and \% and \_ for those two signs.
func Statements(like string) Selector {
	// QuoteMeta has doubled each backslash.
	expr := strings.NewReplacer(`\\%`, "%", `\\_`, "_", "%", ".*", "_", ".").Replace(regexp.QuoteMeta(stmtclass.Tidy(like)))
	return Selector{text: "statements like " + like, like: regexp.MustCompile("(?is)^" + expr + "$")}
}

// Commands selects the statements that begin with these words, such as "insert" or "create
// table".
func Commands(words string) Selector {
	return Selector{text: "commands " + words, like: regexp.MustCompile(`(?i)^` + regexp.QuoteMeta(stmtclass.Tidy(words)) + `\b`)}
}

// Tables selects the statements that contain a name, quoted or not.
func Tables(name string) Selector {
	return Selector{text: "statements with " + name, like: regexp.MustCompile(`(?i)(^|[^\w$[:^ascii:]])` + regexp.QuoteMeta(name) + `($|[^\w$[:^ascii:]])`)}
}

// Share selects each statement with a probability, 0 to 1, drawn from Config.Seed.
func (s Selector) Share(probability float64) Selector {
	s.drawn, s.share = true, probability
	return s
}

// String describes the selection.
func (s Selector) String() string {
	if s.drawn {
		return fmt.Sprintf("%s, each with probability %v", s.text, s.share)
	}
	return s.text
}

var sqlState = regexp.MustCompile(`^[0-9A-Z]{5}$`)

// Fail ends the next statements that s selects with an SQLSTATE instead of running them;
// 57P01 to 57P05 end the session, too. times is how many, and 0 means all until Undo.
func (n *Node) Fail(s Selector, code string, times int) (Undo, error) {
	if !sqlState.MatchString(code) || code[:2] == "00" {
		return nil, fmt.Errorf("simnode: SQLSTATE %q, allowed are five digits and capital letters of an error", code)
	}
	return n.strikeWith(s, hook.Action{Code: code}, times, "fail "+code)
}

// Delay makes the next statements that s selects wait before they run. times is how many,
// and 0 means all until Undo.
func (n *Node) Delay(s Selector, wait time.Duration, times int) (Undo, error) {
	if wait <= 0 {
		return nil, fmt.Errorf("simnode: a delay of %v, allowed is more than 0", wait)
	}
	return n.strikeWith(s, hook.Action{Delay: wait}, times, "delay "+wait.String())
}

// CutBefore cuts the connection of the next statements that s selects instead of running
// them. times is how many, and 0 means all until Undo.
func (n *Node) CutBefore(s Selector, times int) (Undo, error) {
	return n.strikeWith(s, hook.Action{Cut: hook.CutBefore}, times, "cut before")
}

// CutAfter runs the next statements that s selects, and commits those outside a
// transaction, but cuts their connections before the client hears of it. times is how many,
// and 0 means all until Undo.
func (n *Node) CutAfter(s Selector, times int) (Undo, error) {
	return n.strikeWith(s, hook.Action{Cut: hook.CutAfter}, times, "cut after")
}

// strikeWith adds a rule.
func (n *Node) strikeWith(s Selector, act hook.Action, times int, what string) (Undo, error) {
	switch {
	case s.like == nil:
		return nil, fmt.Errorf("simnode: an empty Selector: use Statements, Commands or Tables")
	case s.share > 1 || s.share < 0 || math.IsNaN(s.share):
		return nil, fmt.Errorf("simnode: a probability of %v, allowed are 0 to 1", s.share)
	case times < 0:
		return nil, fmt.Errorf("simnode: a fault for %d statements, allowed are 1 and more, or 0 for all", times)
	}
	n.sim.record(n.String(), "statement", what+": "+s.String(), evlog.F("times", times))
	var mu sync.Mutex
	left, random := times, rand.New(rand.NewPCG(n.sim.cfg.Seed<<8|uint64(n.number), 0x5741))
	undo := n.sim.Intercept(hook.Set{Before: func(_ context.Context, st hook.Statement) hook.Action {
		mu.Lock()
		defer mu.Unlock()
		if st.Node != n.number || times > 0 && left == 0 || !s.like.MatchString(stmtclass.Tidy(st.SQL)) || s.drawn && random.Float64() >= s.share {
			return hook.Action{}
		}
		left--
		return act
	}})
	return sync.OnceFunc(func() {
		undo()
		n.sim.record(n.String(), "statement", "no more "+what+": "+s.String())
	}), nil
}
