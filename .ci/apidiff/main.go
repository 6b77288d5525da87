// Command apidiff prints the incompatible changes between the public packages of two versions of
// a module, and fails if there is one:
//
//	apidiff OLD_DIRECTORY NEW_DIRECTORY
//
// It makes the comparison of golang.org/x/exp/cmd/apidiff. That command compiles both versions,
// which takes minutes, and succeeds whatever it finds. This one type-checks their declarations.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"log"
	"os"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 3 {
		log.Fatal("usage: apidiff OLD_DIRECTORY NEW_DIRECTORY")
	}
	var incompatible []string
	for _, change := range apidiff.ModuleChanges(load(os.Args[1]), load(os.Args[2])).Changes {
		if !change.Compatible {
			incompatible = append(incompatible, change.Message)
		}
	}
	if len(incompatible) > 0 {
		slices.Sort(incompatible)
		fmt.Printf("incompatible changes:\n%s\n", strings.Join(incompatible, "\n"))
		os.Exit(1)
	}
}

// load returns the packages that other modules can import from the module in dir.
func load(dir string) *apidiff.Module {
	// With NeedDeps the imports are read from source too.
	const mode = packages.NeedName | packages.NeedModule | packages.NeedTypes | packages.NeedImports | packages.NeedDeps
	config := &packages.Config{Dir: dir, Mode: mode, Env: append(os.Environ(), "CGO_ENABLED=0"), ParseFile: parseDeclarations}
	loaded, err := packages.Load(config, "./...")
	if err != nil {
		log.Fatalf("%s: %v", dir, err)
	}
	if len(loaded) == 0 {
		log.Fatalf("%s has no packages", dir)
	}
	for p := range packages.Postorder(loaded) {
		if err := firstError(p); err != nil {
			log.Fatal(err)
		}
	}
	module := &apidiff.Module{Path: loaded[0].Module.Path}
	for _, p := range loaded {
		if p.Name != "main" && !slices.Contains(strings.Split(p.PkgPath, "/"), "internal") {
			module.Packages = append(module.Packages, p.Types)
		}
	}
	return module
}

// parseDeclarations parses a file without the bodies of its functions.
func parseDeclarations(fset *token.FileSet, name string, source []byte) (*ast.File, error) {
	file, err := parser.ParseFile(fset, name, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for _, declaration := range file.Decls {
		if function, ok := declaration.(*ast.FuncDecl); ok {
			function.Body = nil
		}
	}
	return file, nil
}

// firstError returns an error of a package, or nil. It ignores the type checker's soft errors, such
// as the unused imports that parseDeclarations causes.
func firstError(p *packages.Package) error {
	for _, err := range p.Errors {
		if err.Kind != packages.TypeError {
			return err
		}
	}
	for _, err := range p.TypeErrors {
		if !err.Soft {
			return err
		}
	}
	return nil
}
