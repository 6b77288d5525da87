package tidy

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path"
	"slices"
	"strings"
)

// layered lists the packages whose files can be read from the top down (ADR 17).
var layered = []string{"cluster", "cluster/internal/topology", "cluster/internal/exchange"}

// Cycles finds files of a layered package that refer to each other, directly or through
// other files; tests are left out. It reports one shortest cycle for each package.
func Cycles(files []*File) []Finding {
	var out []Finding
	for _, pkg := range layered {
		own := slices.DeleteFunc(slices.Clone(files), func(f *File) bool { return f.Test || f.Package != pkg })
		refs := referencesOf(own)
		if cycle := refs.shortestCycle(); cycle != nil {
			out = append(out, Finding{File: cycle[0], Line: 1, Rule: "cycles", Text: refs.describe(cycle)})
		}
	}
	return out
}

// references holds names, by the file that uses them and the file that declares them.
type references map[string]map[string][]string

// referencesOf resolves the names in the files of one package. It doesn't load imports,
// so it misses a field or method that is selected from the result of imported generic
// code other than atomic.Pointer.
func referencesOf(files []*File) references {
	refs, set := references{}, token.NewFileSet()
	var syntax []*ast.File
	for _, f := range files {
		// The type checker needs one FileSet. Parse has accepted the source.
		parsed, _ := parser.ParseFile(set, f.Path, f.source, parser.SkipObjectResolution)
		syntax, refs[f.Path] = append(syntax, parsed), map[string][]string{}
	}
	info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
	config := types.Config{Importer: atomicImporter{set}, Error: func(error) {}}
	pkg, _ := config.Check("", set, syntax, info) // missing imports always cause errors
	for use, object := range info.Uses {
		from, to := set.Position(use.Pos()).Filename, set.Position(object.Pos()).Filename
		if object.Pkg() == pkg && from != to {
			refs[from][to] = append(refs[from][to], object.Name())
		}
	}
	return refs
}

// atomicImporter knows only atomic.Pointer, through which the topology reaches its view.
type atomicImporter struct{ set *token.FileSet }

func (i atomicImporter) Import(pkg string) (*types.Package, error) {
	const source = `package atomic
		type Pointer[T any] interface { Load() *T; Swap(*T) *T }`
	if pkg != "sync/atomic" {
		return nil, errors.ErrUnsupported
	}
	syntax, err := parser.ParseFile(i.set, pkg, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	return new(types.Config).Check(pkg, i.set, []*ast.File{syntax}, nil)
}

// shortestCycle returns files of which each refers to the next and the last to the
// first, or nil. It searches breadth first from all files at once.
func (r references) shortestCycle() []string {
	var queue [][]string
	for _, file := range slices.Sorted(maps.Keys(r)) {
		queue = append(queue, []string{file})
	}
	reached := map[[2]string]bool{}
	for ; len(queue) > 0; queue = queue[1:] {
		way := queue[0]
		for _, next := range slices.Sorted(maps.Keys(r[way[len(way)-1]])) {
			if next == way[0] {
				return way
			}
			if ends := [2]string{way[0], next}; !reached[ends] {
				reached[ends] = true
				queue = append(queue, append(slices.Clone(way), next))
			}
		}
	}
	return nil
}

// describe lists the steps of a cycle with the names that make them.
func (r references) describe(cycle []string) string {
	var steps []string
	for i, from := range cycle {
		to := cycle[(i+1)%len(cycle)]
		names := slices.Compact(slices.Sorted(slices.Values(r[from][to])))
		steps = append(steps, fmt.Sprintf("%s uses %s (%s)", path.Base(from), path.Base(to), strings.Join(names, ", ")))
	}
	return strings.Join(steps, ", ")
}
