package fault

import (
	"context"
	"sync"

	"github.com/anywriter/anywriter/internal/simsupport/secret"
	"github.com/anywriter/anywriter/internal/stmtclass"
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/control/address"
	"github.com/anywriter/anywriter/simnode/internal/world/evlog"
)

// addRule activates a rule. The function that it returns ends the rule and then calls undone, once.
func (r *Registry) addRule(f Injection, added *rule, undone func()) func() {
	e := &entry{Injection: f, rule: added}
	e.Active, added.entry, added.matchedTxs = true, e, map[uint32]bool{}
	e.undo = sync.OnceFunc(func() {
		r.mu.Lock()
		e.Active = false
		r.updateHooksLocked()
		r.mu.Unlock()
		undone()
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	r.appendLocked(e)
	r.rules.insert(added)
	r.updateHooksLocked()
	return e.undo
}

// updateHooksLocked drops the rules that are over, and keeps only the hooks that the others need.
// A cluster without rules therefore pays nothing for them.
func (r *Registry) updateHooksLocked() {
	r.rules.removeEnded()
	update := func(remove *func(), needed bool, hooks hook.Set) {
		if needed && *remove == nil {
			*remove = r.cfg.Intercept(hooks)
		} else if !needed && *remove != nil {
			(*remove)()
			*remove = nil
		}
	}
	update(&r.removeStatementHooks, len(r.rules.active) > 0, hook.Set{Before: r.beforeStatement})
	update(&r.removeCommitHooks, r.rules.hasCommitRules(), hook.Set{
		BeforeCommit: func(_ context.Context, session hook.Session) hook.Action { return r.atCommit(session, false) },
		AfterCommit:  r.afterCommit,
		After: func(st hook.Statement, _ hook.Result) {
			if c := stmtclass.Classify(st.SQL).Control; c == stmtclass.ControlCommit || c == stmtclass.ControlRollback {
				r.endTransaction(st.PID)
			}
		},
		Idle: func(session hook.Session, status hook.Status) {
			if status == hook.NoTransaction {
				r.endTransaction(session.PID)
			}
		},
		Close: func(session hook.Session, _ hook.End) { r.endTransaction(session.PID) },
	})
}

func (r *Registry) endTransaction(pid uint32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rules.endTransaction(pid)
}

// evaluate obtains a verdict under the mutex, and drops the rules that the verdict has used up.
func (r *Registry) evaluate(decide func(*ruleSet) verdict) verdict {
	r.mu.Lock()
	defer r.mu.Unlock()
	v := decide(&r.rules)
	if len(v.hits) > 0 {
		r.updateHooksLocked()
	}
	return v
}

func (r *Registry) beforeStatement(_ context.Context, st hook.Statement) hook.Action {
	q := parseQuery(st.SQL)
	if q.text == "" {
		return hook.Action{}
	}
	v := r.evaluate(func(rules *ruleSet) verdict { return rules.evaluateStatement(st.Session, q) })
	for _, hit := range v.hits {
		r.cfg.Log(address.OfNode(st.Node).String(), "hit", hit.entry.Text,
			evlog.F("pid", st.PID), evlog.F("fault", hit.entry.ID), evlog.F("statement", secret.HideInSQL(q.String())))
	}
	return v.action
}

func (r *Registry) afterCommit(session hook.Session, commit hook.Commit) hook.Action {
	defer r.endTransaction(session.PID)
	if commit.Code != "" {
		return hook.Action{}
	}
	return r.atCommit(session, true)
}

func (r *Registry) atCommit(session hook.Session, committed bool) hook.Action {
	v := r.evaluate(func(rules *ruleSet) verdict { return rules.evaluateCommit(session, committed) })
	for _, hit := range v.hits {
		kind, text := "hit", hit.entry.Text
		if hit.action.Code != "" {
			kind, text = "rejected", "a commit"
		} else if hit.action.Cut != hook.NoCut {
			kind, text = "cut", "no reply to COMMIT point="+commitSide(committed)
		}
		r.cfg.Log(address.OfNode(session.Node).String(), kind, text, evlog.F("pid", session.PID), evlog.F("fault", hit.entry.ID))
	}
	return v.action
}

// commitSide names a side of the commit point.
func commitSide(committed bool) string {
	if committed {
		return "after"
	}
	return "before"
}
