package fault

import (
	"errors"
	"fmt"
	"time"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/control/address"
	"github.com/anywriter/anywriter/simnode/internal/server/seam"
)

// Scope sets rules for one node or for all nodes. Its methods take how many times the rule acts,
// where 0 means until it is undone, and return the function that undoes the rule.
type Scope struct {
	registry *Registry
	node     int // 0: any node
}

// OnAnyNode returns the Scope of the whole cluster.
func (r *Registry) OnAnyNode() Scope { return Scope{registry: r} }

// OnNode returns the Scope of node n, counted from 1.
func (r *Registry) OnNode(n int) Scope { return Scope{r, n} }

// Fail ends the selected statements or commits with an SQLSTATE.
func (s Scope) Fail(sel Selector, code string, times int) (func(), error) {
	if err := checkCode(code); err != nil {
		return nil, err
	}
	return s.addAction("fail", "fail "+code, sel, hook.Action{Code: code}, times)
}

// FailAfterCommit lets the selected transactions commit, and answers with an SQLSTATE all the same.
func (s Scope) FailAfterCommit(sel Selector, code string, times int) (func(), error) {
	if s.registry.cfg.External {
		return nil, fmt.Errorf("simnode: an error after the commit: %w", ErrNotSimulated)
	}
	if err := checkCode(code); err != nil {
		return nil, err
	}
	return s.addAction("fail_after_commit", "fail "+code+" after the commit point", sel.Commits(), hook.Action{CodeAfterCommit: code}, times)
}

func checkCode(code string) error {
	if !seam.IsErrorCode(code) {
		return fmt.Errorf("simnode: invalid SQLSTATE %q: want the code of an error, five digits or capital letters", code)
	}
	return nil
}

// Delay makes the selected statements or commits wait before they run.
func (s Scope) Delay(sel Selector, wait time.Duration, times int) (func(), error) {
	if wait <= 0 {
		return nil, fmt.Errorf("simnode: delay must be positive, got %v", wait)
	}
	return s.addAction("delay", "delay "+wait.String(), sel, hook.Action{Delay: wait}, times)
}

// CutBefore cuts the connection instead of running the selected statements or commits.
func (s Scope) CutBefore(sel Selector, times int) (func(), error) {
	return s.addAction("cut_before", "cut before", sel, hook.Action{Cut: hook.CutBefore}, times)
}

// CutAfter runs the selected statements or commits, and cuts the connection before the response.
func (s Scope) CutAfter(sel Selector, times int) (func(), error) {
	return s.addAction("cut_after", "cut after", sel, hook.Action{Cut: hook.CutAfter}, times)
}

// CutWithin runs the selected statements, and cuts the connection after some rows of the result.
func (s Scope) CutWithin(sel Selector, rows, times int) (func(), error) {
	switch {
	case rows < 0:
		return nil, fmt.Errorf("simnode: the number of rows before a cut must not be negative, got %d", rows)
	case sel.commits:
		return nil, errors.New("simnode: a commit has no rows to cut within: use CutAfter")
	}
	return s.addAction("cut_within", fmt.Sprintf("cut after row %d", rows), sel, hook.Action{Cut: hook.CutWithin, Rows: rows}, times)
}

// DropCommitReply cuts the connections of the selected commits, after the commit point if
// committed is set and otherwise before it. commits must be at least 1.
func (s Scope) DropCommitReply(sel Selector, committed bool, commits int) (func(), error) {
	if commits < 1 {
		return nil, fmt.Errorf("simnode: the number of commit replies to drop must be at least 1, got %d", commits)
	}
	r, side := &rule{Selector: sel, action: hook.Action{Cut: hook.CutBefore}, times: commits}, commitSide(committed)
	if committed {
		r.action.Cut = hook.CutAfter
	}
	return s.add(r, "lose_commit_reply", fmt.Sprintf("lose the reply %s the commit point: %v", side, sel), ruleEvents{
		kind:   "drop",
		added:  fmt.Sprintf("replies to COMMIT point=%s commits=%d", side, commits),
		undone: "no more replies to COMMIT point=" + side,
	})
}

// RejectCommits ends the selected commits with 40001. commits must be at least 1.
func (s Scope) RejectCommits(sel Selector, commits int) (func(), error) {
	if commits < 1 {
		return nil, fmt.Errorf("simnode: the number of commits to reject must be at least 1, got %d", commits)
	}
	r := &rule{Selector: sel, action: hook.Action{Code: "40001"}, times: commits}
	return s.add(r, "reject_commits", "reject with 40001: "+sel.String(), ruleEvents{
		kind: "reject", added: fmt.Sprintf("commits commits=%d", commits), undone: "no more commits",
	})
}

// ruleEvents has the kind and the texts of the events that are logged when a rule is added and undone.
type ruleEvents struct{ kind, added, undone string }

// addAction is add with the usual events.
func (s Scope) addAction(kind, text string, sel Selector, action hook.Action, times int) (func(), error) {
	text += ": " + sel.String()
	return s.add(&rule{Selector: sel, action: action, times: times}, kind, text, ruleEvents{
		kind: "statement", added: fmt.Sprintf("%s times=%d", text, times), undone: "no more " + text,
	})
}

// add validates a rule and activates it. kind and text are those of its Injection.
func (s Scope) add(r *rule, kind, text string, events ruleEvents) (func(), error) {
	if err := r.validate(); err != nil {
		return nil, err
	}
	if r.times < 0 {
		return nil, fmt.Errorf("simnode: times must be positive, or 0 for all statements, got %d", r.times)
	}
	source := "cluster"
	if s.node != 0 {
		source = address.OfNode(s.node).String()
		text += fmt.Sprintf(", on node %d", s.node)
	}
	if r.times > 1 {
		text += fmt.Sprintf(", %d times", r.times)
	}
	log := s.registry.cfg.Log
	log(source, events.kind, events.added)
	undone := func() { log(source, events.kind, events.undone) }
	return s.registry.addRule(Injection{Kind: kind, Node: s.node, Text: text}, r, undone), nil
}
