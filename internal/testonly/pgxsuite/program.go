package pgxsuite

import (
	"bytes"
	"encoding/json"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// Program is a compiled [Suite].
type Program struct {
	path       string
	exceptions exceptions
	// files are the names of the suite's files, including those that are left out.
	files []string
	// tests are the test functions that were compiled.
	tests []string
}

// parallelTests doesn't depend on the processors, because many of the tests mostly sleep.
const parallelTests = "8"

// Check runs the tests, and fails t unless exactly the listed ones fail. Each of env is NAME=value.
func (p *Program) Check(t *testing.T, server *pgtest.Server, env ...string) {
	t.Helper()
	for _, name := range p.exceptions.omitted {
		if !slices.Contains(p.files, name) && !slices.Contains(p.tests, name) {
			t.Errorf("%s is left out, but doesn't exist", name)
		}
	}
	flags := []string{"-test.run=^(Test|Example)", "-test.skip=^(" + strings.Join(p.exceptions.omitted, "|") + ")$"}
	ended, output := p.run(t, server, env, flags...)
	for _, name := range p.tests {
		if _, ok := ended[name]; !ok && !p.exceptions.omits(name) {
			t.Fatalf("the program has ended before %s:\n%s", name, output.of(func(test string) bool { return ended[test] != passed }))
		}
	}
	for _, m := range p.exceptions.mismatches(ended) {
		t.Errorf("%s %s\n%s", m.test, m.problem, output.of(func(test string) bool { return test == m.test }))
	}
	byOutcome := map[outcome][]string{}
	for _, name := range slices.Sorted(maps.Keys(ended)) {
		if !strings.Contains(name, "/") {
			byOutcome[ended[name]] = append(byOutcome[ended[name]], name)
		}
	}
	t.Logf("%d passed, %d failed, and these have skipped themselves: %v", len(byOutcome[passed]), len(byOutcome[failed]), byOutcome[skipped])
}

// Output runs one test, and returns what it has printed.
func (p *Program) Output(t *testing.T, server *pgtest.Server, test string, env ...string) string {
	t.Helper()
	_, output := p.run(t, server, env, "-test.run=^"+test+"$")
	return output.of(func(string) bool { return true })
}

func (p *Program) run(t *testing.T, server *pgtest.Server, env []string, flags ...string) (results, events) {
	args := []string{"tool", "test2json", p.path, "-test.v=test2json", "-test.timeout=100s", "-test.parallel=" + parallelTests}
	cmd := exec.Command("go", append(args, flags...)...)
	cmd.Dir = filepath.Dir(p.path)
	cmd.Env = append(environment(t, server), env...)
	out, err := cmd.CombinedOutput() // fails if a test does
	require.NotEmpty(t, out, "the tests haven't started: %v", err)
	ended, all := results{}, events{}
	for line := range bytes.Lines(out) {
		var e event
		if json.Unmarshal(line, &e) != nil {
			e.Output = string(line)
		}
		all = append(all, e)
		if e.Test != "" && slices.Contains([]outcome{passed, failed, skipped}, e.Action) {
			ended[e.Test] = e.Action
		}
	}
	return ended, all
}

// event is a line that test2json prints.
type event struct {
	Action       outcome
	Test, Output string
}

type events []event

// of returns what the selected tests have printed.
func (es events) of(selected func(test string) bool) string {
	var b strings.Builder
	for _, e := range es {
		if selected(e.Test) {
			b.WriteString(e.Output)
		}
	}
	return b.String()
}
