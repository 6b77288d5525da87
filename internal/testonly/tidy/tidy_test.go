package tidy_test

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/tidy"
)

var checks = map[string]func([]*tidy.File) []tidy.Finding{
	"arrows":     tidy.Arrows,
	"nesting":    tidy.Nesting,
	"docs":       tidy.Docs,
	"fields":     tidy.FieldComments,
	"sleeps":     tidy.Sleeps,
	"goroutines": tidy.Goroutines,
	"leaks":      tidy.Leaks,
	"names":      tidy.Names,
	"hidden":     tidy.HiddenTypes,
	"links":      tidy.DocLinks,
	"packages":   tidy.PackageComments,
	"unsafe":     tidy.Unsafe,
	"substrings": tidy.Substrings,
}

const importsInternal = "package p\nimport \"" + tidy.Module + "/p/internal/q\"\n"

// TestRepository holds every rule over the whole module.
func TestRepository(t *testing.T) {
	files, err := tidy.Load(os.DirFS("../../.."))
	require.NoError(t, err)
	require.Greater(t, len(files), 10, "the module's files were not found")
	for name, check := range checks {
		t.Run(name, func(t *testing.T) {
			for _, finding := range check(files) {
				t.Error(finding)
			}
		})
	}
}

// The simulator must know the time zones on a machine without zone files, and the driver must not
// grow by them. The rule "arrows" keeps the simulator out of the driver.
func TestOnlyTheSimulatorEmbedsTimeZones(t *testing.T) {
	files, err := tidy.Load(os.DirFS("../../.."))
	require.NoError(t, err)
	var importers []string
	for _, file := range files {
		for _, spec := range file.Syntax.Imports {
			if spec.Path.Value == `"time/tzdata"` && !file.Test {
				importers = append(importers, file.Package)
			}
		}
	}
	require.Equal(t, []string{"simnode/internal/value/datetime"}, importers)
}

// TestPlantedViolations shows that each rule can fail.
func TestPlantedViolations(t *testing.T) {
	deep := "package p\nfunc f(a []int) {\n" + strings.Repeat("for range a {\n", 5) + strings.Repeat("}\n", 5) + "}\n"
	for _, c := range []struct {
		check, path, source, want string
	}{
		{"arrows", "driver/x.go", "package driver\nimport _ \"github.com/anywriter/anywriter/simnode\"\n", "must not link the simulator"},
		{"arrows", "balancer/x.go", "package balancer\nimport _ \"github.com/anywriter/anywriter/health\"\n", "import nothing of ours"},
		{"arrows", "simnode/internal/node/x.go", "package node\nimport _ \"github.com/anywriter/anywriter/simnode/internal/storage/service\"\n", "the wing node imports only"},
		{"arrows", "simnode/internal/sql/query/plan/x.go", "package plan\nimport _ \"github.com/anywriter/anywriter/simnode/internal/quorum/message\"\n", "the wing sql/query imports only"},
		{"arrows", "simnode/internal/control/fault/x.go", "package fault\nimport _ \"github.com/anywriter/anywriter/simnode\"\n", "the wing control imports only"},
		{"arrows", "simnode/internal/server/wire/x.go", "package wire\nimport _ \"github.com/anywriter/anywriter/simnode/internal/control/fault\"\n", "the wing server imports only"},
		{"arrows", "simnode/internal/loose/x.go", "package loose\nimport _ \"github.com/anywriter/anywriter/simnode/internal/base/sqlerr\"\n", "stands in no wing"},
		{"arrows", "simnode/internal/quorum/certify/x.go", "package certify\nimport _ \"sync\"\n", "the package is pure"},
		{"arrows", "simnode/internal/quorum/certify/x.go", "package certify\nimport \"time\"\nvar x = time.Now\n", "takes the time as a parameter"},
		{"arrows", "cluster/x.go", "package cluster\nimport _ \"database/sql/driver\"\n", "only driver"},
		{"arrows", "cluster/x.go", "package cluster\nimport _ \"github.com/anywriter/anywriter/cluster/internal/transport/pool\"\n", "from the topology"},
		{"arrows", "cluster/internal/topology/x.go", "package topology\nimport _ \"github.com/anywriter/anywriter/internal/stmtclass\"\n", "nothing of statements"},
		{"nesting", "p/x.go", deep, "nests 5 deep"},
		{"docs", "p/doc.go", "// Package p is a package.\npackage p\nfunc F() {}\n", "exported F"},
		{"docs", "p/doc.go", "// Package p is a package.\npackage p\ntype t struct{}\n// T is a type.\ntype T struct{}\nfunc (T) M() {}\nfunc (t) M() {}\n", "exported M"},
		{"docs", "p/x.go", "package p\n", "no doc.go"},
		{"fields", "cluster/x.go", "package p\ntype t struct {\naddr string // It is dialed.\n}\n", "comment of addr"},
		{"fields", "driver/x.go", "package p\ntype t struct {\n// address is dialed.\naddr string\n}\n", "comment of addr"},
		{"sleeps", "p/x_test.go", "package p\nimport \"time\"\nfunc f() { time.Sleep(1) }\n", "nothing sleeps"},
		{"sleeps", "p/x_test.go", "package p\nfunc f() { <-time.After(1) }\n", "nothing sleeps"},
		{"sleeps", "p/x.go", "package p\nfunc f() { now := <-(time.After(1)); _ = now }\n", "nothing sleeps"},
		{"sleeps", "p/x.go", "package p\nfunc f() { <-time.NewTimer(1).C }\n", "nothing sleeps"},
		{"sleeps", "p/x.go", "package p\nfunc f() { select { case <-time.After(1): } }\n", "nothing sleeps"},
		{"sleeps", "p/x.go", "package p\nfunc f() { select { case <-a: <-time.After(1); case <-b: } }\n", "nothing sleeps"},
		{"goroutines", "p/x.go", "package p\nfunc f() {\n\tgo f()\n}\n", "what ends it"},
		{"goroutines", "p/x.go", "package p\nfunc init() {}\n", "only for sql.Register"},
		{"leaks", "p/x_test.go", "package p\nfunc f() {\n\tgo f()\n}\n", "left-over ones"},
		{"names", "p/util/x.go", "package util\n", "named for nothing"},
		{"hidden", "p/x.go", importsInternal + "type T = q.T\n", "T uses q.T"},
		{"hidden", "p/x.go", importsInternal + "type T q.T\n", "T uses q.T"},
		{"hidden", "p/x.go", importsInternal + "type T struct{ F map[string][]*q.T }\n", "T uses q.T"},
		{"hidden", "p/x.go", importsInternal + "type T struct{ q.T }\n", "T uses q.T"},
		{"hidden", "p/x.go", importsInternal + "func (T) M(f func(q.T)) {}\n", "M uses q.T"},
		{"hidden", "p/x.go", importsInternal + "const C = q.C\n", "C uses q.C"},
		{"hidden", "p/x.go", "package p\nfunc F() *t\n", "F uses t"},
		{"links", "p/x.go", "package p\n// F calls [G].\nfunc F()\n", "[G] links to nothing"},
		{"links", "p/x.go", "package p\n// T has [T.G].\ntype T struct{ F int }\n", "[T.G] links to nothing"},
		{"links", "p/x.go", "// Package p has [" + tidy.Module + "/p.G].\npackage p\n", "has no G"},
		{"links", "p/x.go", "// Package p begins in exec.go.\npackage p\n", "cites exec.go"},
		{"packages", "p/doc.go", "// Package p is a package.\npackage p\n", "isn't followed by code"},
		{"packages", "p/doc.go", "// Package p does this:\n//\n//\tp.F()\npackage p\n", "no example"},
		{"unsafe", "driver/x.go", "package p\nimport _ \"unsafe\"\n", `import "unsafe"`},
		{"unsafe", "health/x.go", "package p\nimport \"C\"\n", `import "C"`},
		{"unsafe", "cluster/internal/transport/socket/conn.go", "package p\nimport \"unsafe\"\n", "only for the system calls"},
		{"unsafe", "cluster/x.go", "package p\nvar p = (*int)(v.Addr().UnsafePointer())\n", "UnsafePointer"},
		{"unsafe", "cluster/x.go", "package p\nvar p = v.UnsafeAddr()\n", "UnsafeAddr"},
		{"unsafe", "cluster/otel/x.go", "package p\nvar v = reflect.NewAt(t, p)\n", "NewAt"},
		{"substrings", "driver/x.go", "package p\nvar b = strings.Contains(strings.ToLower(query), \"lastval\")\n", "come from stmtclass"},
		{"substrings", "cluster/x.go", "package p\nvar b = strings.HasPrefix(w.tx.beginSQL, word)\n", "come from stmtclass"},
	} {
		file, err := tidy.Parse(c.path, []byte(c.source))
		require.NoError(t, err)
		findings := checks[c.check]([]*tidy.File{file})
		require.Len(t, findings, 1, "%s on %q", c.check, c.source)
		require.Contains(t, findings[0].String(), c.want)
	}
}

// TestAllowed shows that the rules let the right forms pass.
func TestAllowed(t *testing.T) {
	for _, c := range []struct{ check, path, source string }{
		{"arrows", "simnode/sim.go", "package simnode\nimport _ \"github.com/anywriter/anywriter/simnode/internal/node\"\n"},
		{"arrows", "driver/driver.go", "package driver\nimport _ \"database/sql/driver\"\n"},
		{"arrows", "cluster/x_test.go", "package cluster_test\nimport _ \"github.com/anywriter/anywriter/simnode\"\n"},
		{"sleeps", "p/x_test.go", "package p\nimport (\n\"testing/synctest\"\n\"time\"\n)\nvar _ = synctest.Test\nfunc f() { time.Sleep(1) }\n"},
		{"sleeps", "p/x_test.go", "package p\nimport \"testing/synctest\"\nfunc f() { <-time.After(1) }\n"},
		{"sleeps", "p/x.go", "package p\nfunc f() { select { case <-done: case now := <-time.After(1): _ = now } }\n"},
		{"sleeps", "p/x.go", "package p\nfunc f() <-chan time.Time { return time.After(1) }\n"},
		{"goroutines", "p/x.go", "package p\nfunc f() {\n\t// Ends with f.\n\tgo f()\n}\n"},
		{"hidden", "p/x.go", importsInternal + "type T struct{ f q.T; G error }\nconst C int = q.C\nfunc (t) M(q.T)\n"},
		{"links", "p/x.go", "package p\n// T has [T.F], a[I] and an [io.Reader].\ntype T struct{ F int }\n"},
		{"goroutines", "driver/x.go", "package driver\nfunc init() {}\n"},
		{"unsafe", "cluster/internal/transport/socket/direct_linux.go", "package p\nimport \"unsafe\"\n"},
		{"unsafe", "cluster/x_test.go", "package p\nimport \"unsafe\"\n"},
		{"unsafe", "cluster/x.go", "package p\nvar opaque = v.Kind() == reflect.UnsafePointer\n"},
		{"substrings", "cluster/x.go", "package p\nvar b = strings.Contains(sql, \";\") || strings.Contains(host, \"dsql\")\n"},
		{"fields", "driver/x.go", "package p\ntype t struct {\n// mu guards these fields.\na, b int // a and b count.\n}\n"},
		{"nesting", "p/x.go", "package p\nfunc f(a int) {\n\tif a == 1 {\n\t} else if a == 2 {\n\t} else if a == 3 {\n\t} else if a == 4 {\n\t} else if a == 5 {\n\t}\n}\n"},
	} {
		file, err := tidy.Parse(c.path, []byte(c.source))
		require.NoError(t, err)
		require.Empty(t, checks[c.check]([]*tidy.File{file}), "%s on %q", c.check, c.source)
	}
}

func TestPackageCommentAgainstItsExample(t *testing.T) {
	example, err := tidy.Parse("p/example_test.go", []byte("package p_test\nfunc Example() {\n\tp.Open()\n\tother()\n\tp.Run() // runs\n}\n"))
	require.NoError(t, err)
	for text, findings := range map[string]int{"Call [Run], or Run again.": 0, "Run it.": 0, "Call Run.": 1} {
		doc, err := tidy.Parse("p/doc.go", []byte("// Package p runs:\n//\n//\tp.Open()\n//\t...\n//\tp.Run()\n//\n// "+text+"\npackage p\nfunc Run()\n"))
		require.NoError(t, err)
		require.Len(t, tidy.PackageComments([]*tidy.File{doc, example}), findings, text)
	}
}

func TestUnsafeFollowsTheClientsImports(t *testing.T) {
	var files []*tidy.File
	for pkg, imported := range map[string]string{
		"driver": tidy.Module + "/internal/a", "internal/a": tidy.Module + "/internal/b", "internal/b": "unsafe", "internal/unlinked": "unsafe",
	} {
		file, err := tidy.Parse(pkg+"/x.go", []byte("package p\nimport _ \""+imported+"\"\n"))
		require.NoError(t, err)
		files = append(files, file)
	}
	findings := tidy.Unsafe(files)
	require.Len(t, findings, 1)
	require.Equal(t, "internal/b/x.go", findings[0].File)
}
