package main

import (
	"os"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// inModule makes a module with the given files the working directory.
func inModule(t *testing.T, files map[string]string) {
	longtest.SkipBelow(t, longtest.Full)
	tree := fstest.MapFS{"go.mod": {Data: []byte("module m\n\ngo 1.25\n")}}
	for path, text := range files {
		tree[path] = &fstest.MapFile{Data: []byte(text)}
	}
	t.Chdir(t.TempDir())
	require.NoError(t, os.CopyFS(".", tree))
}

func TestBrokenTestsHideNoOthers(t *testing.T) {
	inModule(t, map[string]string{
		"p/p.go": "package p\n\nfunc Kept() {}\n",
		"internal/testonly/fixture/fixture.go": `package fixture

import "m/p"

func Works()  { p.Kept() }
func Broken() { p.Lost() }
`,
		"p/compile_test.go": `package p_test

import (
	"strings"
	"testing"

	"m/internal/removed"
	"m/internal/testonly/fixture"
)

func helper() { fixture.Broken() }

func TestByHelper(t *testing.T)  { helper(); _ = strings.ToLower("") }
func TestByPackage(t *testing.T) { removed.F() }
func TestBeside(t *testing.T)    { fixture.Works() }
`,
		"p/run_test.go": `package p

import "testing"

func TestPaused(t *testing.T)  { t.Parallel() }
func TestPanics(t *testing.T)  { panic("planted") }
func TestCrashes(t *testing.T) { go panic("planted"); select {} }
func TestLeftOut(t *testing.T) { t.Fail() }
func TestSkips(t *testing.T)   { t.Skip() }

func TestFails(t *testing.T) {
	t.Run("good", func(*testing.T) {})
	t.Run("bad", func(t *testing.T) { t.Fatal("planted") })
}
`,
		"q/q_test.go": `package q

import (
	"flag"
	"os"
	"testing"
)

func TestMain(m *testing.M) {
	if m.Run(); flag.Lookup("test.list").Value.String() == "" {
		os.Exit(1) // as after a leak
	}
}

func TestPasses(t *testing.T) {}
`,
	})
	results, err := testPackages([]string{"p", "q"}, []string{"TestLeftOut"}, nil)
	require.NoError(t, err)
	statuses := make(map[string]status)
	for id, r := range results {
		statuses[id.String()] = r.status
	}
	require.Equal(t, map[string]status{
		"p TestByHelper": notCompiled, "p TestByPackage": notCompiled, "p TestBeside": passed,
		"p TestPaused": passed, "p TestPanics": failed, "p TestCrashes": failed, "p TestSkips": skipped,
		"p TestFails": failed, "p TestFails/good": passed, "p TestFails/bad": failed,
		"q TestPasses": passed, "q TestMain": failed,
	}, statuses)
	require.Contains(t, results[testID{"p", "TestByHelper"}].output, "undefined: p.Lost")
	for _, name := range []string{"TestPanics", "TestCrashes", "TestFails/bad"} {
		require.Contains(t, results[testID{"p", name}].output, "planted", name)
	}
}

func TestListedTestNeedNotFailInEachRun(t *testing.T) {
	inModule(t, map[string]string{"p/p_test.go": `package p

import (
	"os"
	"testing"
)

func TestRuns(t *testing.T) {
	isFirst := os.Mkdir("ran", 0o700) == nil
	t.Run("first", func(t *testing.T) { if isFirst { t.Fail() } })
	t.Run("later", func(t *testing.T) { if !isFirst { t.Fail() } })
}
`})
	results, err := testPackages([]string{"p"}, nil, []exception{{test: testID{"p", "TestRuns/later"}}})
	require.NoError(t, err)
	require.Equal(t, failed, results[testID{"p", "TestRuns/later"}].status)
	require.Equal(t, failed, results[testID{"p", "TestRuns/first"}].status, "a later success doesn't count")
}

func TestCrashBlamesNoOtherTest(t *testing.T) {
	inModule(t, map[string]string{"p/p_test.go": `package p

import "testing"

var crash chan bool

func TestLeavesAGoroutine(t *testing.T) {
	crash = make(chan bool)
	go func() { <-crash; panic("planted") }()
}

func TestInterrupted(t *testing.T) {
	t.Run("sub", func(*testing.T) {
		if crash != nil {
			close(crash)
			select {}
		}
	})
}
`})
	results, err := testPackages([]string{"p"}, nil, nil)
	require.NoError(t, err)
	require.Equal(t, passed, results[testID{"p", "TestInterrupted/sub"}].status)
	require.Contains(t, results[testID{"p", wholeProgram}].output, "planted")
}

func TestTodaysCodeMustCompile(t *testing.T) {
	inModule(t, map[string]string{"p/p.go": "package p\n\nfunc F() { lost() }\n", "p/p_test.go": "package p\n"})
	_, err := testPackages([]string{"p"}, nil, nil)
	require.ErrorContains(t, err, "undefined: lost")
}
