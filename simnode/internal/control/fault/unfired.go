package fault

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/anywriter/anywriter/internal/plural"
	"github.com/anywriter/anywriter/simnode/hook"
)

// Unfired returns an error that explains each rule which has never fired, or nil if there is none.
// It leaves out the rules with Selector.Optional.
func (r *Registry) Unfired() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	var errs []error
	for _, e := range r.entries {
		if e.unfired() {
			errs = append(errs, fmt.Errorf("simnode: fault %d never fired: %s\n\t%s", e.ID, e.Text, strings.Join(e.rule.reasons(), "\n\t")))
		}
	}
	if errs == nil {
		return nil
	}
	return fmt.Errorf("%w\n(if a fault need not fire, add Optional() to its Selector)", errors.Join(errs...))
}

func (e *entry) unfired() bool { return e.rule != nil && !e.rule.fired && !e.rule.Optional }

const (
	// maxNearest is how many statements a message lists.
	maxNearest = 5
	// maxPlaces is how many other nodes or sessions it names.
	maxPlaces = 5
	// comparedBytes bounds the work for a long statement.
	comparedBytes = 2000
)

// misses records the statements and commits that a rule didn't act on, until the rule fires.
type misses struct {
	nearest         []nearMatch // the nearest first, and of equals the latest
	texts           int         // statements whose text has matched
	nodes, sessions []string
	probes          int
	preempted       int // matches that another fault has acted on first
	notSampled      int // matches that Selector.Share has let pass
}

// nearMatch is a statement with its similarity to what a selector wants.
type nearMatch struct {
	text  string
	score float64
}

// addStatement records a statement.
func (m *misses) addStatement(sel Selector, q query, matches bool) {
	if matches {
		m.texts++
	}
	seen := nearMatch{text: strings.Clone(q.String())}
	if i := slices.IndexFunc(m.nearest, func(n nearMatch) bool { return n.text == seen.text }); i >= 0 {
		seen = m.nearest[i]
		m.nearest = slices.Delete(m.nearest, i, i+1)
	} else if matches {
		seen.score = 2
	} else if sel.named && len(q.names) > 0 {
		seen.score = 1 + similarity(sel.source, q.names[0])*similarity(q.names[0], sel.source)
	} else {
		seen.score = similarity(sel.source, q.text[:min(len(q.text), comparedBytes)])
	}
	place, _ := slices.BinarySearchFunc(m.nearest, seen.score, func(n nearMatch, score float64) int { return cmp.Compare(score, n.score) })
	m.nearest = slices.Insert(m.nearest, place, seen)
	m.nearest = m.nearest[:min(len(m.nearest), maxNearest)]
}

// similarity is the share, 0 to 1, of the runs of three letters in wanted that text has too. Only
// letters, digits and the ends of words count, so that a typo or a pair of quotes costs little.
func similarity(wanted, text string) float64 {
	words := func(s string) string {
		isSeparator := func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }
		return " " + strings.Join(strings.FieldsFunc(strings.ToLower(s), isSeparator), " ") + " "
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

func (m *misses) addNode(node int) { m.nodes = appendDistinct(m.nodes, fmt.Sprint(node)) }

func (m *misses) addSession(s hook.Session) {
	m.sessions = appendDistinct(m.sessions, fmt.Sprintf("%d (application %q)", s.PID, s.Application))
}

func appendDistinct(places []string, place string) []string {
	if len(places) == maxPlaces || slices.Contains(places, place) {
		return places
	}
	return append(places, place)
}

// reasons returns the lines that say why the rule hasn't fired.
func (r *rule) reasons() (lines []string) {
	m := &r.misses
	addIf := func(holds bool, format string, args ...any) {
		if holds {
			lines = append(lines, fmt.Sprintf(format, args...))
		}
	}
	addIf(m.nodes != nil, "It matched, but on another node: %s. The method of Sim with the same name acts on whichever node.", strings.Join(m.nodes, ", "))
	addIf(m.sessions != nil, "It matched, but in another session: %s.", strings.Join(m.sessions, ", "))
	addIf(r.matched > 0 && r.matched < r.first(), "It matched only %s, and waits for match %d.", plural.Count(r.matched, "time"), r.first())
	addIf(m.preempted > 0, "Another fault came first at %s.", plural.CountAs(m.preempted, "match", "matches"))
	addIf(m.notSampled > 0, "Chance spared %s.", plural.CountAs(m.notSampled, "match", "matches"))
	addIf(m.probes > 0 && lines == nil, "It matched only a driver's probes, which don't count.")
	addIf(r.commits && r.pattern == nil && lines == nil, "No transaction that wrote or locked something committed.")
	addIf(r.commits && m.texts > 0 && lines == nil, "A statement matched, but its transaction wrote nothing or didn't commit.")
	addIf(m.texts == 0 && r.matchesInPart(), "A pattern must match the whole statement; %% stands for the rest.")
	addIf(!r.entry.Active, "It was undone.")
	if m.nearest == nil {
		return append(lines, "No statement ran while it was set.")
	}
	addIf(r.pattern == nil, "The last statements while it was set:")
	addIf(r.pattern != nil, "The nearest statements while it was set:")
	for _, n := range m.nearest {
		lines = append(lines, "\t"+n.text)
	}
	return lines
}

// matchesInPart reports whether the pattern of Statements matches a part of a near statement.
func (r *rule) matchesInPart() bool {
	if r.description != Statements(r.source).description {
		return false
	}
	wider := Statements("%" + r.source + "%")
	return slices.ContainsFunc(r.misses.nearest, func(n nearMatch) bool { return wider.pattern.MatchString(n.text) })
}
