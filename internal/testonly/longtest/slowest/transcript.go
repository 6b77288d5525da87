package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// modulePrefix is left out of the package names in the list of durations.
const modulePrefix = "github.com/anywriter/anywriter/"

// An event is a line of go test -json; see go doc test2json.
type event struct {
	Action, Package, Test, Output string
	// Elapsed is in seconds. It omits the time of parallel subtests.
	Elapsed float64
}

// A transcript prints the events of one go test command.
type transcript struct {
	out, durations io.Writer
	verbose        bool
	// packages holds the packages that haven't ended, by import path.
	packages map[string]*packageRun
}

// A packageRun holds a package's output until the package ends, so that the output of
// packages that run at the same time doesn't mix.
type packageRun struct {
	lines []event
	// passed holds the tests and subtests that have passed or were skipped.
	passed map[string]bool
	// parallel holds the tests and subtests that have called t.Parallel.
	parallel map[string]bool
	// seconds holds the time of each top-level test and its parallel subtests.
	seconds map[string]float64
}

// read prints events until the input ends. It copies lines that aren't events.
func (t *transcript) read(in io.Reader) error {
	t.packages = map[string]*packageRun{}
	lines := bufio.NewReader(in)
	for {
		line, err := lines.ReadBytes('\n')
		var e event
		if json.Unmarshal(line, &e) != nil {
			e = event{Output: string(line)}
		}
		t.add(e)
		if err == nil {
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(t.packages)) {
			t.finish(name, true) // go test was interrupted
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	}
}

func (t *transcript) add(e event) {
	if e.Package == "" { // output of the compiler or the go command
		fmt.Fprint(t.out, e.Output)
		return
	}
	p := t.packages[e.Package]
	if p == nil {
		p = &packageRun{passed: map[string]bool{}, parallel: map[string]bool{}, seconds: map[string]float64{}}
		t.packages[e.Package] = p
	}
	switch e.Action {
	case "run":
		delete(p.passed, e.Test)
	case "output":
		if p.passed[e.Test] { // such as the crash of a goroutine that the test has left behind
			e.Test = ""
		}
		p.lines = append(p.lines, e)
	case "pause":
		p.parallel[e.Test] = true
	case "pass", "skip", "fail":
		if e.Test == "" {
			t.finish(e.Package, e.Action == "fail")
			return
		}
		p.passed[e.Test] = e.Action != "fail"
		if top, _, isSubtest := strings.Cut(e.Test, "/"); !isSubtest || p.parallel[e.Test] {
			p.seconds[top] += e.Elapsed
		}
	}
}

// finish prints a package's result. For a package that has failed it also prints all output
// but that of tests that have passed. A test that panics or times out has no result.
func (t *transcript) finish(name string, failed bool) {
	p := t.packages[name]
	delete(t.packages, name)
	for _, e := range p.lines {
		explainsFailure := failed && !isProgress(e.Output) && !p.passed[e.Test]
		isResult := e.Test == "" && (strings.HasPrefix(e.Output, "ok  \t") || strings.HasPrefix(e.Output, "?   \t"))
		if t.verbose || isResult || explainsFailure {
			fmt.Fprint(t.out, e.Output)
		}
	}
	for _, test := range slices.Sorted(maps.Keys(p.seconds)) {
		fmt.Fprintf(t.durations, "%7.1f s  %s %s\n", p.seconds[test], strings.TrimPrefix(name, modulePrefix), test)
	}
}

// isProgress reports whether a line only says which test runs.
func isProgress(line string) bool {
	return slices.ContainsFunc([]string{"=== RUN ", "=== PAUSE ", "=== CONT ", "=== NAME "}, func(prefix string) bool {
		return strings.HasPrefix(line, prefix)
	})
}
