package simnode

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/anywriter/anywriter/internal/stmtclass"
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/world/evlog"
)

// rule is a fault of statements or commits. The book's mutex guards what changes in it.
type rule struct {
	Selector
	entry  *entry
	action hook.Action
	times  int // 0: until it is undone

	matched int             // statements or commits that it has selected
	fired   bool            // it has met something else than a probe that it didn't ask for
	marked  map[uint32]bool // the sessions whose transaction has run a statement that it selects
	misses  misses
}

// ruleSet is the rules that are armed. It intercepts only what they need, so that a cluster
// without them pays nothing.
type ruleSet struct {
	armed               []*rule
	statements, commits Undo // end the interception; nil without one
	random              map[stream]*rand.Rand
}

// stream names a series of random draws. Probes come by the clock, and so have their own.
type stream struct {
	node  int
	probe bool
}

// announcement is the events at the beginning and at the Undo of a rule.
type announcement struct{ kind, begins, ends string }

// arm sets a rule.
func (at scope) arm(r *rule, kind, what string, told announcement) (Undo, error) {
	if err := r.validate(); err != nil {
		return nil, err
	}
	if r.times < 0 {
		return nil, fmt.Errorf("simnode: a fault for %d statements, allowed are 1 and more, or 0 for all", r.times)
	}
	if at.node != 0 {
		what += fmt.Sprintf(", on node %d", at.node)
	}
	if r.times > 1 {
		what += fmt.Sprintf(", %d times", r.times)
	}
	s, b := at.sim, &at.sim.faults
	r.marked = map[uint32]bool{}
	r.entry = &entry{Injection: Injection{Kind: kind, Node: at.node, Text: what, Active: true}, rule: r}
	r.entry.undo = sync.OnceFunc(func() {
		b.mu.Lock()
		r.entry.Active = false
		s.rearm()
		b.mu.Unlock()
		s.record(at.String(), told.kind, told.ends)
	})
	s.record(at.String(), told.kind, told.begins)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.add(r.entry)
	place := len(b.rules.armed)
	if r.commits && r.action.Code != "" { // a commit that is refused has no reply to lose
		for place > 0 && slices.ContainsFunc(b.rules.armed[:place], (*rule).cutsCommits) {
			place--
		}
	}
	b.rules.armed = slices.Insert(b.rules.armed, place, r)
	s.rearm()
	return r.entry.undo, nil
}

func (r *rule) cutsCommits() bool { return r.commits && r.action.Cut != hook.NoCut }

// rearm drops the rules that are over, and intercepts what the others need; the mutex is held.
func (s *Sim) rearm() {
	set := &s.faults.rules
	set.armed = slices.DeleteFunc(set.armed, func(r *rule) bool { return !r.entry.Active })
	keep := func(end *Undo, needed bool, hooks hook.Set) {
		if needed && *end == nil {
			*end = s.Intercept(hooks)
		} else if !needed && *end != nil {
			(*end)()
			*end = nil
		}
	}
	keep(&set.statements, len(set.armed) > 0, hook.Set{Before: s.beforeStatement})
	keep(&set.commits, slices.ContainsFunc(set.armed, func(r *rule) bool { return r.commits }), hook.Set{
		BeforeCommit: func(_ context.Context, session hook.Session) hook.Action { return s.atCommit(session, BeforeCommit) },
		AfterCommit:  s.afterCommit,
		After: func(st hook.Statement, _ hook.Result) {
			if c := stmtclass.Classify(st.SQL).Control; c == stmtclass.ControlCommit || c == stmtclass.ControlRollback {
				s.faults.unmark(st.PID)
			}
		},
		Idle: func(session hook.Session, status hook.Status) {
			if status == hook.NoTransaction {
				s.faults.unmark(session.PID)
			}
		},
		Close: func(session hook.Session, _ hook.End) { s.faults.unmark(session.PID) },
	})
}

// unmark forgets the statements of a transaction that has ended.
func (b *faultBook) unmark(pid uint32) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, r := range b.rules.armed {
		delete(r.marked, pid)
	}
}

// verdict is what the rules do to one statement or commit.
type verdict struct {
	hook.Session
	probe  bool // the statement is a driver's own
	action hook.Action
	hits   []*rule
}

func (s *Sim) beforeStatement(_ context.Context, st hook.Statement) hook.Action {
	q := readQuery(st.SQL)
	if q.text == "" {
		return hook.Action{}
	}
	v := verdict{Session: st.Session, probe: q.probe}
	s.decide(&v, func(r *rule) bool {
		matches := r.matches(q)
		if !r.fired && !q.probe {
			r.misses.see(r.Selector, q, matches)
		}
		if matches && r.commits {
			r.marked[st.PID] = true
		}
		return matches && !r.commits
	})
	for _, r := range v.hits {
		s.record(nodeAddr(st.Node).String(), "hit", r.entry.Text,
			evlog.F("pid", st.PID), evlog.F("fault", r.entry.ID), evlog.F("statement", q))
	}
	return v.action
}

func (s *Sim) afterCommit(session hook.Session, commit hook.Commit) hook.Action {
	defer s.faults.unmark(session.PID)
	if commit.Code != "" {
		return hook.Action{}
	}
	return s.atCommit(session, AfterCommit)
}

func (s *Sim) atCommit(session hook.Session, point CommitPoint) hook.Action {
	v := verdict{Session: session}
	s.decide(&v, func(r *rule) bool {
		return r.commits && (r.action.Cut == hook.CutAfter) == (point == AfterCommit) && (r.like == nil || r.marked[session.PID])
	})
	for _, r := range v.hits {
		kind, text := "hit", r.entry.Text
		if r.action.Code != "" {
			kind, text = "rejected", "a commit"
		} else if r.action.Cut != hook.NoCut {
			kind, text = "cut", "no reply to COMMIT point="+point.String()
		}
		s.record(nodeAddr(session.Node).String(), kind, text, evlog.F("pid", session.PID), evlog.F("fault", r.entry.ID))
	}
	return v.action
}

// decide lets the rules act for which concerns is true. All nodes decide under one mutex, which
// makes counts exact.
func (s *Sim) decide(v *verdict, concerns func(*rule) bool) {
	s.faults.mu.Lock()
	defer s.faults.mu.Unlock()
	for _, r := range s.faults.rules.armed {
		if concerns(r) && s.selects(r, v) {
			r.hit(v)
		}
	}
	if len(v.hits) > 0 {
		s.rearm()
	}
}

// selects counts a match of the rule's text or commit, and reports whether the rule meets it.
func (s *Sim) selects(r *rule, v *verdict) bool {
	here := r.entry.Node == 0 || r.entry.Node == v.Node
	taken := r.action.Delay == 0 && (v.action.Code != "" || v.action.Cut != hook.NoCut)
	switch {
	case v.probe && !r.asksForProbes():
		r.misses.probes++
		sick := r.entry.Node != 0 && r.times == 0 && r.first() == 1
		return sick && here && r.admits(v.Session) && !taken && s.draws(r, true)
	case !here:
		r.misses.onNode(v.Node)
		return false
	case !r.admits(v.Session):
		r.misses.inSession(v.Session)
		return false
	}
	r.matched++
	switch {
	case r.matched < r.first():
		return false
	case taken:
		r.misses.taken++
		return false
	case !s.draws(r, v.probe):
		r.misses.drawnOut++
		return false
	}
	r.fired = true
	return true
}

// draws reports whether chance lets the rule act.
func (s *Sim) draws(r *rule, probe bool) bool {
	if r.share == nil {
		return true
	}
	set, name := &s.faults.rules, stream{r.entry.Node, probe}
	if set.random == nil {
		set.random = map[stream]*rand.Rand{}
	}
	if set.random[name] == nil {
		series := uint64(0x5741)
		if probe {
			series++
		}
		set.random[name] = rand.New(rand.NewPCG(s.cfg.Seed<<8|uint64(name.node), series))
	}
	return set.random[name].Float64() < *r.share
}

func (r *rule) hit(v *verdict) {
	if r.action.Delay == 0 {
		v.action.Code, v.action.Cut, v.action.Rows = r.action.Code, r.action.Cut, r.action.Rows
	}
	v.action.Delay += r.action.Delay
	v.hits = append(v.hits, r)
	r.entry.Hits++
	r.entry.Active = r.entry.Hits != r.times
}
