package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTranscript(t *testing.T) {
	output := func(test, text string) event {
		return event{Action: "output", Package: "p", Test: test, Output: text + "\n"}
	}
	action := func(action, test string, seconds float64) event {
		return event{Action: action, Package: "p", Test: test, Elapsed: seconds}
	}
	passing := []event{output("TestA", "=== RUN   TestA"), output("TestA", "a log"), action("pass", "TestA", 1)}
	for _, c := range []struct {
		name           string
		verbose        bool
		events         []event
		out, durations string
	}{
		{
			name:   "a package passes",
			events: []event{output("", "PASS"), output("", "ok  \tp\t1s"), action("pass", "", 1)},
			out:    "ok  \tp\t1s\n",
		},
		{
			name: "verbose", verbose: true,
			events: []event{action("pass", "", 1)},
			out:    "=== RUN   TestA\na log\n",
		},
		{
			name: "a subtest fails",
			events: []event{
				output("TestB/x", "=== RUN   TestB/x"), output("TestB/x", "wrong"), action("fail", "TestB/x", 2),
				output("TestB", "--- FAIL: TestB"), action("fail", "TestB", 2), output("", "FAIL\tp\t3s"), action("fail", "", 3),
			},
			out: "wrong\n--- FAIL: TestB\nFAIL\tp\t3s\n", durations: "    2.0 s  p TestB\n",
		},
		{
			name:   "a test times out",
			events: []event{output("TestB", "panic: test timed out"), action("fail", "", 3)},
			out:    "panic: test timed out\n",
		},
		{
			name:   "a crash follows a test that has passed",
			events: []event{output("TestA", "panic: late"), action("fail", "", 3)},
			out:    "panic: late\n",
		},
		{
			name:   "the input breaks off",
			events: []event{output("TestB", "waiting")},
			out:    "waiting\n",
		},
		{
			name:   "a compile error",
			events: []event{{Action: "build-output", Output: "x.go:1: undefined: y\n"}, {Action: "build-fail"}},
			out:    "x.go:1: undefined: y\n",
		},
		{
			name: "parallel subtests count for their parent",
			events: []event{
				action("pass", "TestB/serial", 1), action("pause", "TestB/x", 0), action("pause", "TestB/y", 0),
				action("pass", "TestB/x", 2), action("pass", "TestB/y", 4), action("pass", "TestB", 1), action("pass", "", 6),
			},
			durations: "    7.0 s  p TestB\n",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			var in, out, durations strings.Builder
			in.WriteString("go: downloading\n")
			for _, e := range append(passing, c.events...) {
				require.NoError(t, json.NewEncoder(&in).Encode(e))
			}
			transcript := &transcript{out: &out, durations: &durations, verbose: c.verbose}
			require.NoError(t, transcript.read(strings.NewReader(in.String())))
			assert.Equal(t, "go: downloading\n"+c.out, out.String())
			assert.Equal(t, "    1.0 s  p TestA\n"+c.durations, durations.String())
		})
	}
}
