package tidy

import (
	"go/ast"
)

// MaxNesting is how deep control flow may stand in control flow. Past it a concept is missing.
const MaxNesting = 4

// Nesting finds functions that nest too deep; tests and generated files are left out.
func Nesting(files []*File) []Finding {
	var out []Finding
	for _, f := range files {
		if f.Test || f.Generated {
			continue
		}
		for _, decl := range f.Syntax.Decls {
			fn, ok := decl.(*ast.FuncDecl)
			if !ok || fn.Body == nil {
				continue
			}
			if depth := nesting(fn.Body); depth > MaxNesting {
				out = append(out, f.finding(fn.Pos(), "nesting", "%s nests %d deep, want at most %d", fn.Name.Name, depth, MaxNesting))
			}
		}
	}
	return out
}

// nesting counts how deep control flow stands in control flow. A function
// literal counts as one level, an else-if chain as one.
func nesting(body *ast.BlockStmt) int {
	deepest := 0
	var walk func(n ast.Node, depth int)
	walk = func(n ast.Node, depth int) {
		deepest = max(deepest, depth)
		ast.Inspect(n, func(child ast.Node) bool {
			if child == nil || child == n {
				return true
			}
			switch c := child.(type) {
			case *ast.IfStmt:
				if parent, ok := n.(*ast.IfStmt); ok && parent.Else == c {
					walk(c, depth)
				} else {
					walk(c, depth+1)
				}
				return false
			case *ast.ForStmt, *ast.RangeStmt, *ast.SwitchStmt, *ast.TypeSwitchStmt, *ast.SelectStmt, *ast.FuncLit:
				walk(c, depth+1)
				return false
			}
			return true
		})
	}
	walk(body, 0)
	return deepest
}
