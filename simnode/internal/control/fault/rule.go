package fault

import (
	"math/rand/v2"
	"slices"

	"github.com/anywriter/anywriter/simnode/hook"
)

// rule is a fault of statements or commits. The Registry's mutex guards what changes in it.
type rule struct {
	Selector
	entry  *entry
	action hook.Action
	times  int // 0: until it is undone

	matched int  // counts the statements or commits that the rule has selected
	fired   bool // the rule has acted, other than on a probe that it didn't ask for
	// matchedTxs has the PIDs of the sessions whose open transaction has run a matching statement.
	matchedTxs map[uint32]bool
	misses     misses
}

func (r *rule) cutsCommits() bool { return r.commits && r.action.Cut != hook.NoCut }

func (r *rule) actsAfterCommit() bool {
	return r.action.Cut == hook.CutAfter || r.action.CodeAfterCommit != ""
}

// failsProbes reports whether the rule stands for an unhealthy node, and so also acts on probes.
func (r *rule) failsProbes() bool { return r.entry.Node != 0 && r.times == 0 && r.first() == 1 }

// apply adds the rule's action to a verdict, and counts the hit.
func (r *rule) apply(v *verdict) {
	if r.action.Delay == 0 {
		v.action.Code, v.action.Cut, v.action.Rows = r.action.Code, r.action.Cut, r.action.Rows
		v.action.CodeAfterCommit = r.action.CodeAfterCommit
	}
	v.action.Delay += r.action.Delay
	v.hits = append(v.hits, r)
	r.entry.Hits++
	r.entry.Active = r.entry.Hits != r.times
}

// verdict is what the rules do to one statement or commit.
type verdict struct {
	hook.Session
	probe  bool // the statement is a driver's own
	action hook.Action
	hits   []*rule
}

// ruleSet holds the active rules and evaluates them. It takes no lock.
type ruleSet struct {
	active []*rule // in the order of evaluation
	seed   uint64
	random map[stream]*rand.Rand
}

// stream names a series of random draws. Probes arrive on a timer, so they have their own series.
type stream struct {
	node  int
	probe bool
}

func newRuleSet(seed uint64) ruleSet { return ruleSet{seed: seed, random: map[stream]*rand.Rand{}} }

// insert adds a rule after the others. A rule that rejects commits goes before those that cut
// commits, because a rejected commit has no reply to lose.
func (s *ruleSet) insert(r *rule) {
	at := len(s.active)
	if firstCut := slices.IndexFunc(s.active, (*rule).cutsCommits); firstCut >= 0 && r.commits && r.action.Code != "" {
		at = firstCut
	}
	s.active = slices.Insert(s.active, at, r)
}

// removeEnded drops the rules that are undone or used up.
func (s *ruleSet) removeEnded() {
	s.active = slices.DeleteFunc(s.active, func(r *rule) bool { return !r.entry.Active })
}

func (s *ruleSet) hasCommitRules() bool {
	return slices.ContainsFunc(s.active, func(r *rule) bool { return r.commits })
}

// endTransaction forgets the statements of a session's transaction.
func (s *ruleSet) endTransaction(pid uint32) {
	for _, r := range s.active {
		delete(r.matchedTxs, pid)
	}
}

// evaluateStatement applies the rules to a statement.
func (s *ruleSet) evaluateStatement(session hook.Session, q query) verdict {
	v := verdict{Session: session, probe: q.probe}
	for _, r := range s.active {
		matches := r.matches(q)
		if !r.fired && !q.probe {
			r.misses.addStatement(r.Selector, q, matches)
		}
		switch {
		case matches && r.commits:
			r.matchedTxs[session.PID] = true
		case matches && s.selects(r, &v):
			r.apply(&v)
		}
	}
	return v
}

// evaluateCommit applies the rules that act on one side of the commit point.
func (s *ruleSet) evaluateCommit(session hook.Session, committed bool) verdict {
	v := verdict{Session: session}
	for _, r := range s.active {
		actsHere := r.commits && r.actsAfterCommit() == committed
		matches := r.pattern == nil || r.matchedTxs[session.PID]
		if actsHere && matches && s.selects(r, &v) {
			r.apply(&v)
		}
	}
	return v
}

// selects counts a match of the rule's text or commit, and reports whether the rule acts on it.
func (s *ruleSet) selects(r *rule, v *verdict) bool {
	onNode := r.entry.Node == 0 || r.entry.Node == v.Node
	preempted := r.action.Delay == 0 && (v.action.Code != "" || v.action.CodeAfterCommit != "" || v.action.Cut != hook.NoCut)
	switch {
	case v.probe && !r.asksForProbes():
		r.misses.probes++
		return r.failsProbes() && onNode && r.admits(v.Session) && !preempted && s.sample(r, true)
	case !onNode:
		r.misses.addNode(v.Node)
		return false
	case !r.admits(v.Session):
		r.misses.addSession(v.Session)
		return false
	}
	r.matched++
	switch {
	case r.matched < r.first():
		return false
	case preempted:
		r.misses.preempted++
		return false
	case !s.sample(r, v.probe):
		r.misses.notSampled++
		return false
	}
	r.fired = true
	return true
}

// sample returns true with the probability of the rule's Share.
func (s *ruleSet) sample(r *rule, probe bool) bool {
	if r.Share == nil {
		return true
	}
	name := stream{r.entry.Node, probe}
	if s.random[name] == nil {
		series := uint64(0x5741)
		if probe {
			series++
		}
		s.random[name] = rand.New(rand.NewPCG(s.seed<<8|uint64(name.node), series))
	}
	return s.random[name].Float64() < *r.Share
}
