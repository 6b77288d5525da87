package main

import (
	"go/ast"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/tidy"
)

// A symbol is a package-level function or variable, or all methods of a package
// that have one name.
type symbol struct {
	dir, name string
	method    bool
}

var (
	// longFlag is the variable behind -long, which the functions of longtest read.
	longFlag = symbol{dir: "internal/longtest", name: "long"}
	// skip and skipUnlessRace are the functions of longtest that skip a test.
	skip           = symbol{dir: longFlag.dir, name: "Skip"}
	skipUnlessRace = symbol{dir: longFlag.dir, name: "SkipUnlessRace"}
	// quick is the function of longtest that is always false in CI.
	quick = symbol{dir: longFlag.dir, name: "Quick"}
	// goStatement stands for every go statement and WaitGroup.Go call in a test file.
	goStatement = symbol{name: "go"}

	testName = regexp.MustCompile(`^(Test|Fuzz|Example)`)
)

// longTests returns, by directory, the tests whose work in CI depends on the flag -long.
func longTests(files []*tidy.File) map[string][]string {
	g := newGraph(files)
	delete(g.referrers, quick)
	return g.testsReaching(longFlag)
}

// skippedTests returns, by directory, the tests that call longtest.Skip for themselves or a subtest.
func skippedTests(files []*tidy.File) map[string][]string {
	return newGraph(files).testsReaching(skip)
}

// racedTests returns, by directory, the tests that call longtest.SkipUnlessRace.
func racedTests(files []*tidy.File) map[string][]string {
	return newGraph(files).testsReaching(skipUnlessRace)
}

// goroutineTests returns, by directory, the tests that start a goroutine in a test file or call
// longtest.SkipUnlessRace. The goroutines of fixtures and of the code under test don't count. It
// omits the tests that only call longtest.Skip.
func goroutineTests(files []*tidy.File) map[string][]string {
	g := newGraph(files)
	found := g.testsReaching(goStatement, skipUnlessRace)
	long := g.testsReaching(skip)
	raced := g.testsReaching(skipUnlessRace)
	for dir := range found {
		found[dir] = slices.DeleteFunc(found[dir], func(name string) bool {
			return slices.Contains(long[dir], name) && !slices.Contains(raced[dir], name)
		})
		if len(found[dir]) == 0 {
			delete(found, dir)
		}
	}
	return found
}

// A graph records which declarations refer to which.
type graph struct {
	referrers map[symbol][]symbol
	tests     []symbol
}

func newGraph(files []*tidy.File) *graph {
	g := &graph{referrers: map[symbol][]symbol{}}
	files = testCode(files)
	imported := map[string][]string{}
	for _, f := range files {
		for _, dir := range imports(f) {
			if !slices.Contains(imported[f.Package], dir) {
				imported[f.Package] = append(imported[f.Package], dir)
			}
		}
	}
	for _, f := range files {
		// A file can call a method of a package that only another file imports.
		receivers := append([]string{f.Package}, imported[f.Package]...)
		for from, syntax := range declarations(f) {
			for _, to := range references(f, syntax, receivers) {
				g.referrers[to] = append(g.referrers[to], from)
			}
			if f.Test && !from.method && testName.MatchString(from.name) {
				g.tests = append(g.tests, from)
			}
		}
	}
	return g
}

// testCode returns the test files, and the files of fixtures: packages that import
// testing or longtest outside their tests.
func testCode(files []*tidy.File) []*tidy.File {
	fixtures := map[string]bool{}
	for _, f := range files {
		for _, spec := range f.Syntax.Imports {
			if imported := strings.Trim(spec.Path.Value, `"`); !f.Test && (imported == "testing" || imported == tidy.Module+"/"+longFlag.dir) {
				fixtures[f.Package] = true
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(files), func(f *tidy.File) bool { return !f.Test && !fixtures[f.Package] })
}

// testsReaching returns the sorted names of the tests that refer to a target, directly or
// through other declarations. If TestMain does, all tests of its package do.
func (g *graph) testsReaching(targets ...symbol) map[string][]string {
	reaches := map[symbol]bool{}
	for queue := targets; len(queue) > 0; queue = queue[1:] {
		for _, referrer := range g.referrers[queue[0]] {
			if !reaches[referrer] {
				reaches[referrer] = true
				queue = append(queue, referrer)
			}
		}
	}
	found := map[string][]string{}
	for _, test := range g.tests {
		if test.name != "TestMain" && (reaches[test] || reaches[symbol{dir: test.dir, name: "TestMain"}]) {
			found[test.dir] = append(found[test.dir], test.name)
		}
	}
	for _, names := range found {
		slices.Sort(names)
	}
	return found
}

// declarations returns the syntax of the functions, methods and variables of a file.
func declarations(f *tidy.File) map[symbol][]ast.Node {
	found := map[symbol][]ast.Node{}
	add := func(name *ast.Ident, method bool, syntax ast.Node) {
		if s := (symbol{f.Package, name.Name, method}); name.Name != "_" {
			found[s] = append(found[s], syntax)
		}
	}
	ast.Inspect(f.Syntax, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			if n.Body != nil {
				add(n.Name, n.Recv != nil, n.Body)
			}
			return false
		case *ast.ValueSpec:
			for _, name := range n.Names {
				add(name, false, n)
			}
			return false
		}
		return true
	})
	return found
}

// references returns the symbols that a declaration of f may refer to. A selector that
// names no package may be a method of any of the packages in receivers.
func references(f *tidy.File, syntax []ast.Node, receivers []string) []symbol {
	var found []symbol
	packages := imports(f)
	var visit func(ast.Node) bool
	visit = func(n ast.Node) bool {
		if f.Test && tidy.StartsGoroutine(n) {
			found = append(found, goStatement)
		}
		switch n := n.(type) {
		case *ast.Ident:
			found = append(found, symbol{dir: f.Package, name: n.Name})
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok && packages[x.Name] != "" {
				found = append(found, symbol{dir: packages[x.Name], name: n.Sel.Name})
			}
			for _, dir := range receivers {
				found = append(found, symbol{dir, n.Sel.Name, true})
			}
			ast.Inspect(n.X, visit)
			return false
		}
		return true
	}
	for _, n := range syntax {
		ast.Inspect(n, visit)
	}
	return found
}

// imports returns the directories of the module's packages that f imports, by the name
// that they have in f.
func imports(f *tidy.File) map[string]string {
	dirs := map[string]string{}
	for _, spec := range f.Syntax.Imports {
		dir, ours := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), tidy.Module+"/")
		switch {
		case ours && spec.Name != nil:
			dirs[spec.Name.Name] = dir
		case ours:
			dirs[path.Base(dir)] = dir
		}
	}
	return dirs
}
