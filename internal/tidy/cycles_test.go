package tidy_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/tidy"
)

// TestPlantedCycles plants the violations that take more than one file.
func TestPlantedCycles(t *testing.T) {
	type sources map[string]string
	for _, c := range []struct {
		name, pkg string
		files     sources
		want      string
	}{
		{
			"through a third file", "cluster",
			sources{"a.go": "func a() { b(n); b(n) }", "b.go": "const n = 1; func b(int) { c() }", "c.go": "func c() { a() }"},
			"a.go uses b.go (b, n), b.go uses c.go (c), c.go uses a.go (a)",
		},
		{
			"a method as an argument of an import", "cluster/internal/exchange",
			sources{"a.go": `import "fmt"; type t int; func a(x t) { fmt.Print(x.m) }`, "b.go": "func (t) m() {}"},
			"a.go uses b.go (m), b.go uses a.go (t)",
		},
		{
			"a method behind an atomic pointer", "cluster/internal/topology",
			sources{"a.go": `import "sync/atomic"; type t int; var p atomic.Pointer[t]; var _ = p.Load().m`, "b.go": "func (t) m() {}"},
			"a.go uses b.go (m), b.go uses a.go (t)",
		},
		{"two ways down", "cluster", sources{"a.go": "var a = b + c", "b.go": "var b = c", "c.go": "var c int"}, ""},
		{"a shadowed name", "cluster", sources{"a.go": "var a = b", "b.go": "func b(a int) { a++ }"}, ""},
		{"tests", "cluster", sources{"a_test.go": "func a() { b() }", "b_test.go": "func b() { a() }"}, ""},
		{"another package", "p", sources{"a.go": "func a() { b() }", "b.go": "func b() { a() }"}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			var files []*tidy.File
			for name, source := range c.files {
				file, err := tidy.Parse(c.pkg+"/"+name, []byte("package p\n"+source))
				require.NoError(t, err)
				files = append(files, file)
			}
			var found []string
			for _, finding := range tidy.Cycles(files) {
				found = append(found, finding.Text)
			}
			require.Equal(t, c.want, strings.Join(found, "\n"))
		})
	}
}
