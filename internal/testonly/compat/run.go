package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
)

// wholeProgram is the name of a failure that belongs to no test, such as a leaked goroutine.
const wholeProgram = "TestMain"

// program is the test program of a package.
type program struct {
	dir     string
	results map[string]result
}

// runAll gives each test but those of skip a result. A panic or a timeout ends the program, so the tests that it
// has interrupted then run alone, and the others together.
func (p *program) runAll(skip []string) error {
	list := exec.Command("./"+binary, "-test.list", testName.String())
	list.Dir = p.dir
	names, err := list.Output()
	if err != nil {
		return fmt.Errorf("listing the tests of %s: %w", p.dir, err)
	}
	isDone := func(name string) bool { return p.results[name].status != unknown || slices.Contains(skip, name) }
	for tests := slices.DeleteFunc(strings.Fields(string(names)), isDone); len(tests) > 0; {
		count := len(tests)
		if err := p.runTogether(tests); err != nil {
			return err
		}
		tests = slices.DeleteFunc(tests, isDone)
		if len(tests) == count {
			return fmt.Errorf("no test of %s has run:\n%s", p.dir, p.results[wholeProgram].output)
		}
	}
	return nil
}

// maxProvocations bounds the further runs of a listed test that passes. One that fails in every second run
// then passes all of them once in two million times.
const maxProvocations = 20

// provokeFailures runs the listed tests that have passed again, until they fail. An announced change may
// break a test only in some orders of its goroutines. A failure is never replaced by a later success.
func (p *program) provokeFailures(exceptions []exception) error {
	for _, e := range exceptions {
		top, _, _ := strings.Cut(e.test.name, "/")
		for i := 0; i < maxProvocations && e.test.dir == p.dir && p.results[e.test.name].status == passed; i++ {
			if err := p.runTogether([]string{top}); err != nil {
				return err
			}
		}
	}
	return nil
}

// record stores the result of a test, unless that has failed before.
func (p *program) record(name string, r result) {
	if p.results[name].status != failed {
		p.results[name] = r
	}
}

// runTogether runs tests in one process. If that crashes, some may be left without a result.
func (p *program) runTogether(tests []string) error {
	r, err := p.run(tests)
	if err != nil {
		return err
	}
	// A test that panics in its own goroutine is reported as failed before the program ends.
	explained := r.hasFailure && len(r.active) == 0 || p.results[r.lastTest].status == failed
	for name := range r.active {
		if len(tests) == 1 {
			p.results[name] = result{failed, r.outputs[name] + r.outputs[""]}
		} else if err := p.runTogether([]string{name}); err != nil {
			return err
		}
		explained = explained || p.results[name].status == failed
	}
	if !r.succeeded && !explained {
		p.results[wholeProgram] = result{failed, r.lastOutput()}
	}
	return nil
}

// transcript describes one process.
type transcript struct {
	succeeded, hasFailure bool
	// active has the top-level tests that were running at the end.
	active map[string]bool
	// outputs has the output of each top-level test, and that of the program for "".
	outputs map[string]string
	// lastTest is the top-level test that has printed last.
	lastTest string
}

func (t *transcript) lastOutput() string { return t.outputs[t.lastTest] + t.outputs[""] }

// run starts the program, and records the results of the tests that end.
func (p *program) run(tests []string) (*transcript, error) {
	cmd := exec.Command("go", "tool", "test2json", "./"+binary, "-test.v=test2json", "-test.paniconexit0",
		"-test.timeout=15m", "-test.run", "^("+strings.Join(tests, "|")+")$")
	cmd.Dir = p.dir
	output, err := cmd.Output()
	if err != nil && !errors.As(err, new(*exec.ExitError)) {
		return nil, err
	}
	t := &transcript{succeeded: err == nil, active: make(map[string]bool), outputs: make(map[string]string)}
	lines := slices.Collect(bytes.Lines(output))
	// The last line has the program's result. After a crash it names whichever test has printed last.
	for _, line := range lines[:max(len(lines)-1, 0)] {
		var event struct{ Action, Test, Output string }
		if err := json.Unmarshal(line, &event); err != nil {
			return nil, fmt.Errorf("the output of the tests of %s: %w", p.dir, err)
		}
		top, _, isSubtest := strings.Cut(event.Test, "/")
		ended := map[string]status{"pass": passed, "skip": skipped, "fail": failed}[event.Action]
		switch {
		case event.Action == "output" && !strings.HasPrefix(event.Output, "=== "):
			t.outputs[top] += event.Output
			if top != "" {
				t.lastTest = top
			}
		case top == "":
		case ended != unknown:
			p.record(event.Test, result{ended, t.outputs[top]})
			t.hasFailure = t.hasFailure || ended == failed
			if !isSubtest {
				delete(t.active, top)
			}
		case isSubtest:
		case event.Action == "pause":
			delete(t.active, top)
		case event.Action == "run", event.Action == "cont":
			t.active[top] = true
		}
	}
	return t, nil
}
