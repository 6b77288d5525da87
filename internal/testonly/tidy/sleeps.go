package tidy

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
)

// Sleeps finds time.Sleep, and a receive from a new timer that nothing can interrupt,
// such as a bare <-time.After(d). Only tests that run in virtual time may use them:
// there they move the clock instead of waiting.
func Sleeps(files []*File) []Finding {
	const advice = "nothing sleeps to synchronise: wait for a channel or a condition, or use virtualtime.Sleep"
	var out []Finding
	for _, f := range files {
		if f.Package == virtualTime || f.Test && (imports(f, "testing/synctest") || imports(f, Module+"/"+virtualTime)) {
			continue
		}
		out = append(out, selectorUses(f, "time", "Sleep", "sleep", advice)...)
		for _, receive := range bareTimerReceives(f) {
			out = append(out, f.finding(receive.Pos(), "sleep", "bare receive from a timer: %s", advice))
		}
	}
	return out
}

// bareTimerReceives returns the receives from a new timer, except those that are one of
// several cases of a select statement.
func bareTimerReceives(f *File) []ast.Node {
	var found []ast.Node
	interruptible := map[ast.Node]bool{}
	ast.Inspect(f.Syntax, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.SelectStmt:
			for _, clause := range n.Body.List {
				if comm := clause.(*ast.CommClause).Comm; comm != nil {
					interruptible[comm] = len(n.Body.List) > 1
				}
			}
		case *ast.UnaryExpr:
			if n.Op == token.ARROW && isNewTimer(n.X) {
				found = append(found, n)
			}
		}
		return !interruptible[n]
	})
	return found
}

// isNewTimer reports whether e is time.After(d), time.Tick(d) or time.NewTimer(d).C.
func isNewTimer(e ast.Expr) bool {
	e = ast.Unparen(e)
	if field, ok := e.(*ast.SelectorExpr); ok && field.Sel.Name == "C" {
		e = field.X
	}
	call, ok := e.(*ast.CallExpr)
	return ok && slices.Contains([]string{"time.After", "time.Tick", "time.NewTimer"}, types.ExprString(call.Fun))
}
