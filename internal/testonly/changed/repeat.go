package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const (
	// budget is the time for all repetitions, without that of linking the test programs.
	budget = time.Minute
	// maxRuns shows a race that fails one run in fifty with a chance of 98 %.
	maxRuns = 200
	// shortest is assumed for a test that is too fast for the file of durations.
	shortest = 10 * time.Millisecond
)

// timedTest is a test with the duration of one run.
type timedTest struct {
	test
	took time.Duration
}

// timed returns the tests in virtual time that have a line in durations, the fastest first.
func timed(tests []test, durations string) (result []timedTest) {
	took := map[string]time.Duration{}
	for line := range strings.Lines(durations) {
		var seconds float64
		var dir, name string
		if _, err := fmt.Sscanf(line, "%f s %s %s", &seconds, &dir, &name); err == nil {
			took[dir+" "+name] = max(time.Duration(seconds*float64(time.Second)), shortest)
		}
	}
	for _, t := range tests {
		if d, ran := took[t.dir+" "+t.name]; ran && t.inVirtualTime {
			result = append(result, timedTest{t, d})
		}
	}
	slices.SortStableFunc(result, func(a, b timedTest) int { return cmp.Compare(a.took, b.took) })
	return result
}

// runsOf returns how often to run the first of the remaining tests. They share the time that is left. A test
// that is slower than its share runs once if it fits at all.
func runsOf(remaining []timedTest, left time.Duration) int {
	took := remaining[0].took
	if took > left {
		return 0
	}
	share := left / time.Duration(len(remaining))
	return min(max(int(share/took), 1), maxRuns)
}

// repeat runs each test many times, and returns the failures.
func repeat(tests []timedTest) error {
	folder, err := os.MkdirTemp("", "changed")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(folder) }()
	programs, err := link(tests, folder)
	if err != nil {
		return err
	}
	var failures []error
	deadline := time.Now().Add(budget)
	for i, t := range tests {
		runs := runsOf(tests[i:], time.Until(deadline))
		fmt.Printf("%3d more runs of %s %s\n", runs, t.dir, t.name)
		if runs == 0 {
			continue
		}
		pattern, count := "^"+t.name+"$", fmt.Sprint(runs)
		command := exec.Command(programs[t.dir], "-test.run", pattern, "-test.count", count, "-test.failfast", "-test.timeout", "5m")
		command.Dir = t.dir
		if out, err := command.CombinedOutput(); err != nil {
			failures = append(failures, fmt.Errorf("%sreplay: ANYWRITER_TEST_DEPTH=full go test -C %s -run '%s' -count %s", out, t.dir, pattern, count))
		}
	}
	return errors.Join(failures...)
}

// link builds the tests' programs in a folder, and returns their paths by the folders of their packages.
func link(tests []timedTest, folder string) (map[string]string, error) {
	programs := map[string]string{}
	for _, t := range tests {
		if programs[t.dir] != "" {
			continue
		}
		programs[t.dir] = filepath.Join(folder, fmt.Sprintf("%d.test", len(programs)))
		if out, err := exec.Command("go", "test", "-C", t.dir, "-c", "-o", programs[t.dir]).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("build the tests of %s: %w\n%s", t.dir, err, out)
		}
	}
	return programs, nil
}
