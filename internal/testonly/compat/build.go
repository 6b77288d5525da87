package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// binary is the name of a test program in its package's directory.
const binary = "compat.test"

var (
	compileError = regexp.MustCompile(`(?m)^\s*(\S+\.go):(\d+):\d+: (.*)$`)
	testName     = regexp.MustCompile(`^(Test|Example|Fuzz)`)
)

// builder compiles test programs. It deletes each declaration of the release that has an error, and
// so in later rounds those that have used it.
type builder struct {
	// causes has the errors that have cost a declaration so far, in any package.
	causes string
}

// build returns a package's test program, with results for the tests that it has had to delete.
func (b *builder) build(dir string) (*program, error) {
	p := &program{dir: dir, results: make(map[string]result)}
	for {
		output, err := exec.Command("go", "test", "-c", "-vet=off", "-o", filepath.Join(dir, binary), "./"+dir).CombinedOutput()
		if err == nil {
			return p, nil
		}
		progress := false
		for _, match := range compileError.FindAllStringSubmatch(string(output), -1) {
			path, message := filepath.ToSlash(match[1]), match[3]
			line, _ := strconv.Atoi(match[2])
			if !strings.HasSuffix(path, "_test.go") && !strings.HasPrefix(path, "internal/testonly/") {
				continue // it is today's code
			}
			deleted, err := deleteDeclaration(path, line)
			if err != nil {
				return nil, err
			}
			progress = progress || deleted != nil
			if !strings.HasSuffix(message, "and not used") {
				b.causes += match[0] + "\n"
			}
			if f, ok := deleted.(*ast.FuncDecl); ok && f.Recv == nil && testName.MatchString(f.Name.Name) {
				p.results[f.Name.Name] = result{notCompiled, b.causes}
			}
		}
		if !progress {
			return nil, fmt.Errorf("building the tests of %s: %w\n%s", dir, err, output)
		}
	}
}

// deleteDeclaration blanks out the declaration at a line of a file, so the other lines keep their
// numbers. It returns nil if there is none.
func deleteDeclaration(path string, line int) (ast.Node, error) {
	source, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, path, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for _, node := range declarations(file) {
		from, to := positions.Position(node.Pos()), positions.Position(node.End())
		if line < from.Line || line > to.Line {
			continue
		}
		blank := strings.Repeat("\n", to.Line-from.Line)
		return node, os.WriteFile(path, []byte(string(source[:from.Offset])+blank+string(source[to.Offset:])), 0o644)
	}
	return nil, nil
}

// declarations returns the parts of a file that can be deleted one by one. A group of constants is
// one part, because of iota.
func declarations(file *ast.File) (nodes []ast.Node) {
	for _, declaration := range file.Decls {
		group, ok := declaration.(*ast.GenDecl)
		if !ok || !group.Lparen.IsValid() || group.Tok == token.CONST {
			nodes = append(nodes, declaration)
			continue
		}
		for _, spec := range group.Specs {
			nodes = append(nodes, spec)
		}
	}
	return nodes
}
