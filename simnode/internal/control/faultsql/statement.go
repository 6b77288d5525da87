package faultsql

import (
	"context"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/control/fault"
	"github.com/anywriter/anywriter/simnode/internal/server/adminsql"
)

// statementFunctions returns the faults that take a Selector.
func (s *schema) statementFunctions() []adminsql.Function {
	type inject func(at fault.Scope, sel fault.Selector, times int) (func(), error)
	selectorParams := []string{
		"times bigint = 1", "node bigint = null", "nth bigint = 1", "query_name text = null", "table_name text = null",
		"pid bigint = null", "application_name text = null", "share float8 = null",
	}
	define := func(name string, params []string, read func(*adminsql.Args) inject) adminsql.Function {
		return adminsql.Function{Name: name, Params: params, Plan: func(a *adminsql.Args) adminsql.Action {
			at, sel, times, set := s.Faults.OnAnyNode(), selectorOf(a), a.Int("times"), read(a)
			if a.Has("node") {
				s.findNode(a, a.Int("node"))
				at = s.Faults.OnNode(a.Int("node"))
			}
			return voidAction(adminsql.AtOnce, func(context.Context) error { return dropUndo(set(at, sel, times)) })
		}}
	}
	const pattern = "pattern text = null"
	params := func(own ...string) []string {
		return slices.Concat([]string{pattern}, own, selectorParams, []string{"commits boolean = false"})
	}
	return []adminsql.Function{
		define("fail", params("sqlstate text = '40001'"), func(a *adminsql.Args) inject {
			code := a.Text("sqlstate")
			return func(at fault.Scope, sel fault.Selector, times int) (func(), error) { return at.Fail(sel, code, times) }
		}),
		define("fail_after_commit", slices.Concat([]string{pattern, "sqlstate text = 'XX000'"}, selectorParams), func(a *adminsql.Args) inject {
			code := a.Text("sqlstate")
			return func(at fault.Scope, sel fault.Selector, times int) (func(), error) {
				return at.FailAfterCommit(sel, code, times)
			}
		}),
		define("delay", params("wait interval = '1s'"), func(a *adminsql.Args) inject {
			wait := a.Duration("wait")
			return func(at fault.Scope, sel fault.Selector, times int) (func(), error) { return at.Delay(sel, wait, times) }
		}),
		define("cut_before", params(), func(*adminsql.Args) inject { return fault.Scope.CutBefore }),
		define("cut_after", params(), func(*adminsql.Args) inject { return fault.Scope.CutAfter }),
		define("cut_within", params("rows bigint = 1"), func(a *adminsql.Args) inject {
			rows := a.Int("rows")
			return func(at fault.Scope, sel fault.Selector, times int) (func(), error) {
				return at.CutWithin(sel, rows, times)
			}
		}),
		define("lose_commit_reply", slices.Concat(selectorParams, []string{pattern, "committed boolean = true"}), func(a *adminsql.Args) inject {
			committed := a.Bool("committed")
			return func(at fault.Scope, sel fault.Selector, times int) (func(), error) {
				return at.DropCommitReply(sel.Commits(), committed, times)
			}
		}),
		define("reject_commits", slices.Concat(selectorParams, []string{pattern}), func(*adminsql.Args) inject {
			return func(at fault.Scope, sel fault.Selector, times int) (func(), error) {
				return at.RejectCommits(sel.Commits(), times)
			}
		}),
	}
}

// selectorOf reads the arguments that choose statements or commits.
func selectorOf(a *adminsql.Args) fault.Selector {
	sel, given := fault.Statements("%"), 0
	for name, selects := range map[string]func(string) fault.Selector{"pattern": fault.Statements, "query_name": fault.Named, "table_name": fault.Tables} {
		if a.Has(name) {
			sel, given = selects(a.Text(name)), given+1
		}
	}
	if given > 1 {
		a.Refuse("only one of pattern, query_name and table_name can be given")
	}
	if ofCommits := a.Bool("commits") || !a.Has("commits"); ofCommits && given == 0 {
		sel = fault.Commits()
	} else if ofCommits {
		sel = sel.Commits()
	}
	if a.Has("pid") {
		pid := uint32(a.Int("pid"))
		sel.PID = &pid
	}
	if a.Has("application_name") {
		name := a.Text("application_name")
		sel.Application = &name
	}
	if a.Has("share") {
		share := a.Float("share")
		sel.Share = &share
	}
	nth := a.Int("nth")
	sel.Nth = &nth
	return sel
}
