package differential_test

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

var (
	seedsFlag = flag.Int("differential.seeds", 0, "run the generated tests with the seeds from 1 to this number")
	seedFlag  = flag.Uint64("differential.seed", 0, "run the generated tests with this seed alone, and log its steps")
	hangFlag  = flag.Duration("differential.hang", 5*time.Minute, "the real time after which a seed counts as hung")
)

// maxReports is how many kinds of violations are shortened and printed in full.
const maxReports = 12

// TestDifferential runs generated scenarios through pgx and through the driver. Whatever
// pgx completes, the driver must complete with the same result, at most one probe
// interval later, unless pgx has used a standby or a superseded primary.
func TestDifferential(t *testing.T) {
	searchFaults(t, generate, sample{}, longtest.Count(t, 2, 40, 500))
}

// TestDifferentialDistantFaults runs the scenarios of TestDifferential on nodes that are up to 300 ms
// away, with and without the commit fence. The driver may be a few round trips later than there.
func TestDifferentialDistantFaults(t *testing.T) {
	searchFaults(t, generateDistant, distantFaultsSample, longtest.Count(t, 1, 40, 500))
}

func searchFaults(t *testing.T, generate func(seed uint64) scenario, measured sample, seeds int) {
	first, last := seedRange(seeds)
	seedsByKind := map[string][]uint64{}
	var uses excuseUses
	for seed := first; seed <= last; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			s := generate(seed)
			defer time.AfterFunc(*hangFlag, func() { reportHang(s.describeSteps(), s.replayCommand()) }).Stop()
			log, needed, found := compare(t, s)
			uses.add(needed...)
			if *seedFlag != 0 {
				t.Logf("%v\n%s", s, strings.Join(log, "\n"))
			}
			if found == nil {
				return
			}
			kind := found.kind()
			seedsByKind[kind] = append(seedsByKind[kind], seed)
			if len(seedsByKind[kind]) == 1 && len(seedsByKind) <= maxReports {
				t.Error(shorten(t, failure{s, log, found}))
			}
		})
	}
	reportSeeds(t, seedsByKind)
	uses.check(t, measured, int(last-first+1))
}

// reportSeeds fails the test with a line for each rule that some seeds have broken.
func reportSeeds(t *testing.T, seedsByRule map[string][]uint64) {
	t.Helper()
	for _, rule := range slices.Sorted(maps.Keys(seedsByRule)) {
		seeds := seedsByRule[rule]
		t.Errorf("%d seeds, such as %v: %s", len(seeds), seeds[:min(len(seeds), 20)], rule)
	}
}

// reportHang ends the process with the stacks of all goroutines. A goroutine that never
// blocks, or waits for a mutex, stops the virtual clock and with it every deadline.
func reportHang(scenario, replayCommand string) {
	debug.SetTraceback("all")
	panic(fmt.Sprintf("the virtual clock stands still\nenvironment: %s\n%s", scenario, replayCommand))
}

func (s scenario) describeSteps() string {
	lines := []string{s.String()}
	for _, step := range s.steps {
		lines = append(lines, step.text)
	}
	return strings.Join(lines, "\n")
}

func (s scenario) replayCommand() string {
	test := "'TestDifferential$'"
	if s.setup.distances != nil {
		test = "TestDifferentialDistantFaults"
	}
	return fmt.Sprintf("replay: go test ./internal/testonly/suites/differential -run %s -differential.seed %d", test, s.seed)
}

// variablePattern matches the parts of an error that differ between similar cases.
var variablePattern = regexp.MustCompile(`\[?(shop:europe-west1:)?db\d\]?(:5432)?|( after| for)? [\d.]+(m[\d.]+s|[µm]?s)\b| \(context [a-z ]+\)|\b7\d{3}\b`)

// kind is the same text for violations that probably have the same cause.
func (v *violation) kind() string {
	if v.result.err == nil {
		return v.rule
	}
	lines := strings.Split(variablePattern.ReplaceAllString(v.result.err.Error(), ""), "\n")
	for i := range lines {
		lines[i], _, _ = strings.Cut(strings.Trim(lines[i], " :"), "; last error")
	}
	slices.Sort(lines[1:])
	return v.rule + ": " + strings.Join(slices.Compact(lines), " | ")
}

// failure is a scenario with the violation that it has shown.
type failure struct {
	scenario  scenario
	log       []string
	violation *violation
}

func (f failure) String() string {
	v := f.violation
	return fmt.Sprintf("%s\nenvironment: %v\nsteps, shortened:\n%s\n%s: %v after %v, error: %v\n%s",
		v.rule, f.scenario, strings.Join(f.log, "\n"), v.op.kind, v.result.values, v.result.took, v.result.err, f.scenario.replayCommand())
}

// shorten removes the steps and the parts of the environment that a failure doesn't need.
func shorten(t *testing.T, f failure) failure {
	kind := f.violation.kind()
	try := func(simplify func(*scenario)) {
		s := f.scenario
		simplify(&s)
		if log, _, found := compare(t, s); found != nil && found.kind() == kind {
			f = failure{s, log, found}
		}
	}
	f.scenario.steps = f.scenario.steps[:len(f.log)]
	for i := range slices.Backward(f.scenario.steps) {
		try(func(s *scenario) { s.steps = slices.Concat(s.steps[:i], s.steps[i+1:]) })
	}
	try(func(s *scenario) { s.setup.dialer = plainDialer })
	try(func(s *scenario) { s.setup.maxClients = 0 })
	try(func(s *scenario) { s.setup.fenced = false })
	for _, simplify := range simplifications() {
		try(func(s *scenario) { simplify(&s.program) })
	}
	try(func(s *scenario) { s.databaseSQL, s.program = false, sqlProgram{} })
	try(func(s *scenario) { s.noDeadline = false })
	return f
}

// seedRange returns the seeds that the flags ask for, or else the first count.
func seedRange(count int) (first, last uint64) {
	if *seedFlag != 0 {
		return *seedFlag, *seedFlag
	}
	return 1, uint64(cmp.Or(*seedsFlag, count))
}
