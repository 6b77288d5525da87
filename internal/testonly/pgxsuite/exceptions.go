package pgxsuite

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// outcome is how a test has ended, in the words of test2json.
type outcome string

const (
	passed  outcome = "pass"
	failed  outcome = "fail"
	skipped outcome = "skip"
)

// results has the outcome of each test and subtest.
type results map[string]outcome

// hasSubtest reports whether a subtest of test, at any depth, has the outcome.
func (r results) hasSubtest(test string, o outcome) bool {
	for name, got := range r {
		if got == o && strings.HasPrefix(name, test+"/") {
			return true
		}
	}
	return false
}

// exceptions are the names in the file of [Suite.Exceptions].
type exceptions struct {
	// failing are the tests and subtests that must fail.
	failing []string
	// omitted are the tests and files that are left out.
	omitted []string
}

// parse adds the names of one file.
func (e *exceptions) parse(text string) error {
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		name, _, hasReason := strings.Cut(line, ": ")
		if !hasReason {
			return fmt.Errorf("%q has no reason", line)
		}
		if omitted, ok := strings.CutPrefix(name, "omit "); ok {
			e.omitted = append(e.omitted, omitted)
		} else {
			e.failing = append(e.failing, name)
		}
	}
	return nil
}

func (e *exceptions) omits(name string) bool { return slices.Contains(e.omitted, name) }

// excuses reports whether test or one of its parents is listed as failing.
func (e *exceptions) excuses(test string) bool {
	return slices.ContainsFunc(e.failing, func(name string) bool { return strings.HasPrefix(test+"/", name+"/") })
}

// mismatch is a test whose outcome isn't the listed one.
type mismatch struct{ test, problem string }

func (e *exceptions) mismatches(r results) []mismatch {
	var found []mismatch
	for _, test := range e.failing {
		switch o, exists := r[test]; {
		case !exists:
			found = append(found, mismatch{test, "is listed, but doesn't exist"})
		case o != failed:
			found = append(found, mismatch{test, "is listed, but doesn't fail"})
		case r.hasSubtest(test, failed) && r.hasSubtest(test, passed):
			found = append(found, mismatch{test, "is listed, but only some of its subtests fail"})
		}
	}
	for _, test := range slices.Sorted(maps.Keys(r)) {
		if r[test] == failed && !r.hasSubtest(test, failed) && !e.excuses(test) {
			found = append(found, mismatch{test, "fails, but isn't listed"})
		}
	}
	return found
}
