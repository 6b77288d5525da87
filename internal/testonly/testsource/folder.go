package testsource

import (
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// A Folder holds the top-level declarations of some files. The methods of a type count as a part of it.
type Folder struct {
	// texts has the source of each declaration. A type with methods has several texts.
	texts map[string][]string
	// users has the declarations that mention each name. A selector is there as "longtest.SkipBelow" too.
	users map[string][]string
}

// Read parses the files that match a pattern, such as "driver/*_test.go".
func Read(pattern string) (*Folder, error) {
	paths, err := filepath.Glob(pattern)
	if err != nil {
		return nil, err
	}
	return Parse(paths, os.ReadFile)
}

// Parse parses the files with the given paths, whose contents read returns.
func Parse(paths []string, read func(path string) ([]byte, error)) (*Folder, error) {
	f := &Folder{texts: map[string][]string{}, users: map[string][]string{}}
	for _, path := range paths {
		source, err := read(path)
		if err != nil {
			return nil, err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, source, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, declaration := range file.Decls {
			for name, node := range declared(declaration) {
				f.add(name, node, source[node.Pos()-file.FileStart:node.End()-file.FileStart])
			}
		}
	}
	return f, nil
}

func (f *Folder) add(name string, node ast.Node, source []byte) {
	f.texts[name] = append(f.texts[name], string(source))
	var visit func(ast.Node) bool
	visit = func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident:
			f.users[n.Name] = append(f.users[n.Name], name)
		case *ast.SelectorExpr: // the selected name isn't one of this folder's
			if qualifier, ok := n.X.(*ast.Ident); ok {
				selector := qualifier.Name + "." + n.Sel.Name
				f.users[selector] = append(f.users[selector], name)
			}
			ast.Inspect(n.X, visit)
			return false
		}
		return true
	}
	ast.Inspect(node, visit)
}

// Users returns the declarations that mention one of the names, directly or through other declarations.
// A declaration mentions its own name.
func (f *Folder) Users(names ...string) []string {
	found := map[string]bool{}
	for pending := slices.Clone(names); len(pending) > 0; pending = pending[1:] {
		for _, user := range f.users[pending[0]] {
			if !found[user] {
				found[user] = true
				pending = append(pending, user)
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// Qualified returns the names by which another package mentions the [Folder.Users] of names in package pkg.
func (f *Folder) Qualified(pkg string, names ...string) (qualified []string) {
	for _, user := range f.Users(names...) {
		qualified = append(qualified, pkg+"."+user)
	}
	return qualified
}

// Tests returns the tests, fuzz targets and examples.
func (f *Folder) Tests() []string { return onlyTests(slices.Sorted(maps.Keys(f.texts))) }

// ChangedTests returns the tests that are new or differ from those in old, and the tests that use such a declaration.
func (f *Folder) ChangedTests(old *Folder) []string {
	var changed []string
	for name := range f.texts {
		if name != "_" && !slices.Equal(f.code(name), old.code(name)) {
			changed = append(changed, name)
		}
	}
	return onlyTests(f.Users(changed...))
}

// Source returns the text of a declaration.
func (f *Folder) Source(name string) string { return strings.Join(f.texts[name], "\n") }

// code returns the tokens of a declaration's texts. They are sorted, because a method may move to another file.
func (f *Folder) code(name string) (texts []string) {
	for _, text := range f.texts[name] {
		texts = append(texts, tokens([]byte(text)))
	}
	slices.Sort(texts)
	return texts
}

var testName = regexp.MustCompile(`^(Test|Fuzz|Example)([^a-z]|$)`)

func onlyTests(names []string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return name == "TestMain" || !testName.MatchString(name) })
}

// declared returns the parts of a declaration by their names. A method has the name of its type.
func declared(declaration ast.Decl) map[string]ast.Node {
	parts := map[string]ast.Node{}
	switch d := declaration.(type) {
	case *ast.FuncDecl:
		parts[ownerOf(d)] = d
	case *ast.GenDecl:
		for _, spec := range d.Specs {
			switch spec := spec.(type) {
			case *ast.TypeSpec:
				parts[spec.Name.Name] = spec
			case *ast.ValueSpec:
				for _, name := range spec.Names {
					parts[name.Name] = spec
				}
			}
		}
	}
	return parts
}

// ownerOf returns the name of a function, or of a method's type.
func ownerOf(function *ast.FuncDecl) string {
	if function.Recv != nil {
		for node := range ast.Preorder(function.Recv.List[0].Type) {
			if name, ok := node.(*ast.Ident); ok {
				return name.Name
			}
		}
	}
	return function.Name.Name
}

// tokens returns source without its comments and layout.
func tokens(source []byte) string {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(source)), source, nil, 0)
	var text strings.Builder
	for {
		_, kind, literal := s.Scan()
		if kind == token.EOF {
			return text.String()
		}
		text.WriteString(kind.String() + literal + " ")
	}
}
