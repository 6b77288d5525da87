package tidy

import (
	"go/ast"
	"path"
	"slices"
	"strconv"
	"strings"
)

// systemCalls matches the client's only files that may use unsafe. They pass buffers to system
// calls, and report those calls to the race detector.
const systemCalls = "cluster/internal/transport/socket/direct_*.go"

// reflectBypasses are the functions and methods of package reflect that take or return an address
// without its type. They need no import of unsafe.
var reflectBypasses = []string{"NewAt", "SliceAt", "UnsafeAddr", "UnsafePointer", "SetPointer"}

// Unsafe finds code that bypasses the type system in the client, and in the packages of the module
// that the client imports: imports of unsafe or C, and calls of reflectBypasses. The
// directive go:linkname needs an import of unsafe too.
func Unsafe(files []*File) []Finding {
	const advice = "the client uses unsafe only for the system calls in " + systemCalls
	linked := linkedByClient(files)
	var out []Finding
	for _, f := range files {
		if allowed, _ := path.Match(systemCalls, f.Path); allowed || f.Test || !linked[f.Package] {
			continue
		}
		for n := range ast.Preorder(f.Syntax) {
			if name := bypass(n); name != "" {
				out = append(out, f.finding(n.Pos(), "unsafe", "%s: %s", name, advice))
			}
		}
	}
	return out
}

// bypass returns the name of the unsafe package or function that a node uses, or "".
func bypass(n ast.Node) string {
	switch n := n.(type) {
	case *ast.ImportSpec:
		if name, _ := strconv.Unquote(n.Path.Value); name == "unsafe" || name == "C" {
			return "import " + n.Path.Value
		}
	case *ast.CallExpr: // reflect.UnsafePointer is also a Kind, which is never called
		if callee, ok := ast.Unparen(n.Fun).(*ast.SelectorExpr); ok && slices.Contains(reflectBypasses, callee.Sel.Name) {
			return callee.Sel.Name
		}
	}
	return ""
}

// linkedByClient returns the client's packages, and those of the module that they import, directly
// or indirectly.
func linkedByClient(files []*File) map[string]bool {
	imported := map[string][]string{}
	var pending []string
	for _, f := range files {
		if f.Test {
			continue
		}
		if inClient(f.Package) {
			pending = append(pending, f.Package)
		}
		for _, spec := range f.Syntax.Imports {
			name, _ := strconv.Unquote(spec.Path.Value) // the parser has checked the literal
			if pkg, ours := strings.CutPrefix(name, Module+"/"); ours {
				imported[f.Package] = append(imported[f.Package], pkg)
			}
		}
	}
	linked := map[string]bool{}
	for i := 0; i < len(pending); i++ {
		if pkg := pending[i]; !linked[pkg] {
			linked[pkg], pending = true, append(pending, imported[pkg]...)
		}
	}
	return linked
}
