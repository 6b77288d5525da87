package simnode

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/anywriter/anywriter/simnode/hook"
)

// Unfired returns an error if a fault of statements or commits has never fired, whether it is
// still set or was undone. The error says what kept each such fault from firing, and lists the
// statements that came nearest. It leaves out those with Selector.Optional and those of a Schedule.
// It also works after Close.
func (s *Sim) Unfired() error {
	s.faults.mu.Lock()
	defer s.faults.mu.Unlock()
	var errs []error
	for _, e := range s.faults.entries {
		if e.unfired() {
			errs = append(errs, fmt.Errorf("simnode: fault %d never fired: %s\n\t%s", e.ID, e.Text, strings.Join(e.rule.reasons(), "\n\t")))
		}
	}
	if errs == nil {
		return nil
	}
	return fmt.Errorf("%w\n(if a fault need not fire, add Optional() to its Selector)", errors.Join(errs...))
}

// RequireFired makes a test fail at its end with the error of Unfired, if there is one. t is a
// *testing.T or *testing.B. Package simtest makes this check by itself.
func (s *Sim) RequireFired(t interface {
	Helper()
	Cleanup(func())
	Errorf(format string, args ...any)
},
) {
	t.Helper()
	t.Cleanup(func() {
		t.Helper()
		if err := s.Unfired(); err != nil {
			t.Errorf("%v", err)
		}
	})
}

func (e *entry) unfired() bool { return e.rule != nil && !e.rule.fired && !e.rule.optional }

const (
	// keptNearest is how many statements a message lists.
	keptNearest = 5
	// keptPlaces is how many other nodes or sessions it names.
	keptPlaces = 5
	// comparedBytes bounds the work for a long statement.
	comparedBytes = 2000
)

// misses is what has passed a rule that hasn't fired.
type misses struct {
	nearest         []near // the nearest first, and of equals the latest
	texts           int    // statements whose text has matched
	nodes, sessions []string
	probes          int
	taken           int // matches that another fault has met
	drawnOut        int
}

// near is a statement with its likeness to what a selector wants.
type near struct {
	text  string
	score float64
}

// see notes a statement.
func (m *misses) see(sel Selector, q query, matches bool) {
	if matches {
		m.texts++
	}
	seen := near{text: strings.Clone(q.String())}
	if i := slices.IndexFunc(m.nearest, func(n near) bool { return n.text == seen.text }); i >= 0 {
		seen = m.nearest[i]
		m.nearest = slices.Delete(m.nearest, i, i+1)
	} else if matches {
		seen.score = 2
	} else if sel.named && len(q.names) > 0 {
		seen.score = 1 + likeness(sel.wanted, q.names[0])*likeness(q.names[0], sel.wanted)
	} else {
		seen.score = likeness(sel.wanted, q.text[:min(len(q.text), comparedBytes)])
	}
	place, _ := slices.BinarySearchFunc(m.nearest, seen.score, func(n near, score float64) int { return cmp.Compare(score, n.score) })
	m.nearest = slices.Insert(m.nearest, place, seen)
	m.nearest = m.nearest[:min(len(m.nearest), keptNearest)]
}

// likeness is the share, 0 to 1, of the runs of three letters in wanted that text has too. Only
// letters, digits and the ends of words count, so that a typo or a pair of quotes costs little.
func likeness(wanted, text string) float64 {
	words := func(s string) string {
		apart := func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }
		return " " + strings.Join(strings.FieldsFunc(strings.ToLower(s), apart), " ") + " "
	}
	wanted, text = words(wanted[:min(len(wanted), comparedBytes)]), words(text)
	found := 0
	for i := 0; i+3 <= len(wanted); i++ {
		if strings.Contains(text, wanted[i:i+3]) {
			found++
		}
	}
	return float64(found) / float64(max(len(wanted)-2, 1))
}

func (m *misses) onNode(node int) { m.nodes = noted(m.nodes, fmt.Sprint(node)) }

func (m *misses) inSession(s hook.Session) {
	m.sessions = noted(m.sessions, fmt.Sprintf("%d (application %q)", s.PID, s.Application))
}

func noted(places []string, place string) []string {
	if len(places) == keptPlaces || slices.Contains(places, place) {
		return places
	}
	return append(places, place)
}

// reasons gives the lines that say why the rule hasn't fired.
func (r *rule) reasons() (lines []string) {
	m := &r.misses
	say := func(holds bool, format string, args ...any) {
		if holds {
			lines = append(lines, fmt.Sprintf(format, args...))
		}
	}
	say(m.nodes != nil, "It matched, but on another node: %s. The method of Sim with the same name acts on whichever node.", strings.Join(m.nodes, ", "))
	say(m.sessions != nil, "It matched, but in another session: %s.", strings.Join(m.sessions, ", "))
	say(r.matched > 0 && r.matched < r.first(), "It matched only %s, and waits for match %d.", counted(r.matched, "time", "times"), r.first())
	say(m.taken > 0, "Another fault came first at %s.", counted(m.taken, "match", "matches"))
	say(m.drawnOut > 0, "Chance spared %s.", counted(m.drawnOut, "match", "matches"))
	say(m.probes > 0 && lines == nil, "It matched only a driver's probes, which don't count.")
	say(r.commits && r.like == nil && lines == nil, "No transaction that wrote or locked something committed.")
	say(r.commits && m.texts > 0 && lines == nil, "A statement matched, but its transaction wrote nothing or didn't commit.")
	say(m.texts == 0 && r.matchesInPart(), "A pattern must match the whole statement; %% stands for the rest.")
	say(!r.entry.Active, "It was undone.")
	if m.nearest == nil {
		return append(lines, "No statement ran while it was set.")
	}
	say(r.like == nil, "The last statements while it was set:")
	say(r.like != nil, "The nearest statements while it was set:")
	for _, n := range m.nearest {
		lines = append(lines, "\t"+n.text)
	}
	return lines
}

// matchesInPart reports whether the pattern of Statements matches a part of a near statement.
func (r *rule) matchesInPart() bool {
	if r.text != Statements(r.wanted).text {
		return false
	}
	wider := Statements("%" + r.wanted + "%")
	return slices.ContainsFunc(r.misses.nearest, func(n near) bool { return wider.like.MatchString(n.text) })
}
