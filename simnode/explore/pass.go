package explore

import (
	"github.com/anywriter/anywriter/simnode/explore/internal/experiment"
)

// pass says which trials of a sweep get a search, and how far that goes. Each search continues the trial's
// earlier ones.
type pass struct {
	name    string
	selects func(*trial) bool
	// maxTrials limits the trials with the default budget. It is 0 for the first round, which has no limit.
	maxTrials int
	depth
	leakTest leakTest
	// usualRuns is about how many runs a search makes, for the estimate of the time that is left.
	usualRuns int
}

// noLongerSelects reports whether a trial that the pass has selected now belongs to a later one.
func (p pass) noLongerSelects(t *trial) bool { return p.selects != nil && !p.selects(t) }

// only returns the pass for those of its trials that meet a condition.
func (p pass) only(holds func(*trial) bool) pass {
	selects := p.selects
	p.selects = func(t *trial) bool { return holds(t) && selects(t) }
	return p
}

// The passes of any budget. The default budget counts trials and plans, so that neither timing nor another
// trial changes what a trial gets.
var (
	// firstRound has room for the faults at two commits, or for the simplest orders.
	firstRound = pass{name: "the first round", shallow: true, maxPlans: 6, usualRuns: 10}
	// shallowPass has room for the faults of about 30 statements, or for the orders with one switch. Its
	// trials take about ten minutes at 10 runs a second.
	shallowPass = pass{
		name: "the shallow pass", selects: func(t *trial) bool { return !t.Minor && !t.IsFieldPair && t.Kind != experiment.Fresh },
		maxTrials: 200, shallow: true, maxPlans: 55, usualRuns: 15,
	}
	// freshPass has room for half as many trials as shallowPass.
	freshPass = pass{
		name: "the copies with a fresh value", selects: func(t *trial) bool { return t.Kind == experiment.Fresh && !t.isForLimitPass() },
		maxTrials: 100, depth: shallowPass.depth, usualRuns: 15,
	}
	// limitPass takes the trials for which freshPass has found no copy.
	limitPass = pass{
		name: "the copies at a limit or with the key of a log", selects: (*trial).isForLimitPass, maxTrials: freshPass.maxTrials,
		depth: shallowPass.depth, usualRuns: 15,
	}
	fieldPass = pass{
		name: "the pairs of fields", selects: func(t *trial) bool { return t.IsFieldPair }, maxTrials: experiment.MaxFieldPairs,
		depth: shallowPass.depth, usualRuns: 15,
	}
	minorPass = pass{
		name: "the minor experiments", selects: func(t *trial) bool { return t.Minor && !t.IsFieldPair }, maxTrials: 30,
		depth: shallowPass.depth, usualRuns: 10,
	}
)

// The passes that end a sweep.
var (
	deepPass = pass{name: "the deep pass", selects: (*trial).isOpen, maxPlans: 400, usualRuns: 50}
	lastPass = pass{name: "the last pass", selects: (*trial).isOpen, leakTest: wholeLeakTest, usualRuns: 50}
	// lastPassOfSmallAPI takes the place of both with the default budget, and so does lastPassOfLargeAPI. That
	// has room for all single faults of about six statements.
	lastPassOfSmallAPI = pass{name: lastPass.name, selects: (*trial).isOpen, maxTrials: 200, depth: deepPass.depth, leakTest: wholeLeakTest, usualRuns: 50}
	lastPassOfLargeAPI = pass{
		name: lastPass.name, selects: func(t *trial) bool { return t.Kind == experiment.Alone && t.requests[0].HasWritten() }, maxTrials: 40,
		maxPlans: 40, leakTest: shortLeakTest, usualRuns: 40,
	}
)

// maxRequestsOfSmallAPI is the size of an API for which wholeLeakTest takes about a minute.
const maxRequestsOfSmallAPI = 6
