package differential_test

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// TestInstancesAgree runs generated services of two to eight instances. Two nodes may get writes only
// for a moment when the writer changes, and only evidence that all instances share may change it. The
// writes must also move once there is such evidence. On a mesh, two nodes never get writes.
func TestInstancesAgree(t *testing.T) {
	first, last := seedRange(longtest.Count(t, 2, 40, 500))
	seedsByRule := map[string][]uint64{}
	var uses excuseUses
	var split time.Duration
	var failed, dials, instances int
	for seed := first; seed <= last; seed++ {
		s := generateService(seed)
		watchdog := time.AfterFunc(*hangFlag, func() { reportHang(s.String(), s.replayCommand()) })
		o := judgeService(s.run(t))
		watchdog.Stop()
		uses.add(o.needed)
		split += splitTime(o.history.writes)
		dials, instances = dials+o.history.dials(), instances+len(s.instances)
		failed += min(len(o.broken), 1)
		if *seedFlag != 0 {
			t.Logf("%v\n%v\n%s", s, o.history, &o.history.log)
		}
		for _, rule := range slices.Sorted(maps.Keys(o.broken)) {
			seedsByRule[rule] = append(seedsByRule[rule], seed)
			if len(seedsByRule[rule]) == 1 && len(seedsByRule) <= maxReports {
				t.Errorf("%s\n%s\nservice, in seconds: %v\n%s", rule, o.broken[rule], s, s.replayCommand())
			}
		}
	}
	reportSeeds(t, seedsByRule)
	t.Logf("%d seeds have failed; two nodes got writes for %v in all", failed, split.Round(time.Millisecond))
	t.Logf("%d instances have dialed %d times", instances, dials)
	uses.check(t, sample{}, int(last-first+1))
}

// TestServiceOracleFindsPlantedFaults changes one fact in the history of a correct failover and return.
func TestServiceOracleFindsPlantedFaults(t *testing.T) {
	const second = time.Second
	s := &service{
		seed: 1, replication: multimasterNodes, byIdentity: []int{0, 1}, byUptime: []int{0, 1},
		order: identityOrder, failoverDelay: defaultFailoverDelay, length: 18 * second,
		incidents: []incident{sharedIncident(0, "freezes", period{2 * second, 10 * second})},
	}
	s.instances = []instance{s.plainInstance(0, second/10), s.plainInstance(1, second/10)}
	s.instances[0].databaseSQL = true
	correct := s.run(t)
	require.Empty(t, judgeService(correct).broken)
	writesTo := func(server int, p period) (writes []sentWrite) {
		for at := p.from; at <= p.to; at += conflictWindow {
			writes = append(writes, sentWrite{at: at, server: server})
		}
		return writes
	}
	afterFailover := period{7 * second, 7 * second}
	for name, planted := range map[string]struct {
		rule   string
		writes []sentWrite
		call   instanceCall
	}{
		"early failover": {rule: "a write runs beside the one writer", writes: writesTo(1, period{4 * second, 4 * second})},
		"late failover":  {rule: "a write goes to a writer that has lost its place", writes: writesTo(0, afterFailover)},
		"late return":    {rule: "a write runs beside the one writer", writes: writesTo(1, period{17 * second, 17 * second})},
		"long split":     {rule: "two nodes get writes", writes: append(writesTo(0, period{11 * second, 15 * second}), writesTo(1, period{11 * second, 15 * second})...)},
		"long wait":      {rule: "a call waits too long", call: instanceCall{period: period{3 * second, 7 * second}}},
		"error":          {rule: "a call fails", call: instanceCall{period: afterFailover, err: io.EOF}},
		"sessions":       {rule: "more sessions than handles", call: instanceCall{period: period{time.Minute, time.Minute}, sessions: 9}},
		"two commits":    {rule: "a write is lost or repeated", call: instanceCall{period: afterFailover, commits: 2}},
	} {
		h := &serviceHistory{service: s, calls: append(slices.Clip(correct.calls), &planted.call), writes: slices.Concat(correct.writes, planted.writes)}
		h.sortWrites()
		require.Contains(t, judgeService(h).broken, planted.rule+": the writer freezes", name)
	}
}

// serviceOracle judges the history of a service.
type serviceOracle struct {
	service *service
	history *serviceHistory
	// expectations has those of each instance.
	expectations [][]expectation
	// broken has the first evidence against each rule. The key also names the last incident.
	broken map[string]string
	needed excuseSet
}

func judgeService(h *serviceHistory) *serviceOracle {
	s := h.service
	o := &serviceOracle{service: s, history: h, expectations: make([][]expectation, len(s.instances)), broken: map[string]string{}}
	if s.replication.isMesh() {
		o.judgeMesh()
		return o
	}
	for _, i := range s.incidents {
		for _, in := range s.instances {
			if i.hits(in) {
				o.expectations[in.number] = append(o.expectations[in.number], h.expect(i, in))
			}
		}
	}
	var unexcused []sentWrite
	for _, w := range h.writes {
		if excused := o.checkWrite(w); !excused {
			unexcused = append(unexcused, w)
		}
	}
	o.checkSplits(unexcused)
	for _, c := range h.calls {
		o.checkCall(c)
		o.checkSessions(c)
	}
	return o
}

func (o *serviceOracle) fail(rule string, at time.Duration, evidence any) {
	situation := "before any incident"
	for _, i := range o.service.incidents {
		switch {
		case i.from > at:
		case i.server == o.service.orderAt(i.from)[0]:
			situation = "the writer " + i.kind.name
		default:
			situation = "a node in reserve " + i.kind.name
		}
	}
	if key := rule + ": " + situation; o.broken[key] == "" {
		o.broken[key] = fmt.Sprint(evidence)
	}
}

// use counts some excuses, and reports whether there are any.
func (o *serviceOracle) use(needed ...excuse) bool {
	for _, e := range needed {
		o.needed[e] = true
	}
	return len(needed) > 0
}

// checkWrite checks the server of a write, and reports whether that needs an excuse.
func (o *serviceOracle) checkWrite(w sentWrite) (excused bool) {
	during := func(p *period) bool { return p != nil && p.contains(w.at) }
	for _, e := range o.expectations[w.instance] {
		switch {
		case w.server == e.successor && during(e.mayLeave):
			return o.use(e.leavesAlone...)
		case w.server != e.incident.server:
		case during(e.mustLeave):
			o.fail("a write goes to a writer that has lost its place", w.at, w)
		case during(e.mayPrecede) && o.successorWritesAfter(w, e):
			return o.use(missedOutage)
		}
	}
	switch {
	case w.server == o.service.orderAt(w.at)[0]:
	case o.service.mayNotKnowCopies(o.service.instances[w.instance], w.at):
		return o.use(unrecognisedCopies)
	default:
		o.fail("a write runs beside the one writer", w.at, w)
	}
	return false
}

// successorWritesAfter reports whether the successor still gets writes after a write to a returning writer.
func (o *serviceOracle) successorWritesAfter(w sentWrite, e expectation) bool {
	later := period{w.at, e.mayPrecede.to}
	return slices.ContainsFunc(o.history.writes, func(other sentWrite) bool { return other.server == e.successor && later.contains(other.at) })
}

// conflictWindow is how long a node counts as getting writes after each of them. It stands for the time that
// replication takes, and exceeds the pauses of instance 0.
const conflictWindow = 200 * time.Millisecond

// splitTime returns for how long two nodes get writes.
func splitTime(writes []sentWrite) (total time.Duration) {
	busyUntil := map[int]time.Duration{}
	var countedUntil time.Duration
	for _, w := range writes {
		for server, until := range busyUntil {
			if from := max(w.at, countedUntil); server != w.server && until > from {
				total += until - from
				countedUntil = until
			}
		}
		busyUntil[w.server] = w.at + conflictWindow
	}
	return total
}

// The instances probe at different moments, so they don't change the writer at the same instant. Distance
// adds to both bounds.
const (
	// failoverSplit is the most when a writer fails. A frozen writer later runs what it was sent meanwhile.
	failoverSplit = silenceDetectionTime + conflictWindow
	// returnSplit is the most when it returns: each instance begins the slow start with its own next login.
	returnSplit = redialTime + conflictWindow
)

// checkSplits bounds the splitTime from each incident to the next.
func (o *serviceOracle) checkSplits(writes []sentWrite) {
	check := func(p period, bound time.Duration) {
		split := splitTime(slices.DeleteFunc(slices.Clone(writes), func(w sentWrite) bool { return !p.contains(w.at) }))
		if split > bound {
			o.fail("two nodes get writes", p.from, fmt.Sprintf("for %v from %v, want at most %v", split, p, bound))
		}
	}
	var from, bound time.Duration
	for _, i := range o.service.incidents {
		check(period{from, i.from}, bound)
		from, bound = i.from, 0
		if distance, moves := o.movesAll(i); moves {
			check(i.period, failoverSplit+distance)
			from, bound = i.to, returnSplit+distance
		}
	}
	check(period{from, o.service.length}, bound)
}

// movesAll reports whether an incident may move the writes without an excuse, and how much later a distant
// instance may follow.
func (o *serviceOracle) movesAll(i incident) (distance time.Duration, moves bool) {
	movesWithAll := func(e expectation) bool { return e.incident == i && e.mayLeave != nil && e.leavesAlone == nil }
	for _, in := range o.service.instances {
		if slices.ContainsFunc(o.expectations[in.number], movesWithAll) {
			distance, moves = max(distance, in.roundTrips(identityRoundTrips)), true
		}
	}
	return distance, moves
}

const (
	// usualCallTime and usualCallRoundTrips are enough for a call that wakes its pool, logs in and prepares its
	// statements. The time is below the shortest deadline, so that calls can't keep timing out unnoticed.
	usualCallTime       = probeInterval
	usualCallRoundTrips = 2 * identityRoundTrips
	// loginGrace is how long a pool that falls asleep waits for an unanswered login. It can't wake meanwhile.
	loginGrace = 250 * time.Millisecond
)

// checkCall checks that a call succeeds promptly, unless an incident holds it up.
func (o *serviceOracle) checkCall(c *instanceCall) {
	if isLost := c.err == nil && c.kind.writes() && c.commits == 0; isLost || c.commits > 1 {
		o.fail("a write is lost or repeated", c.to, c)
	}
	var holdUps []holdUp
	for _, e := range o.expectations[c.instance] {
		holdUps = append(holdUps, e.holdUps...)
	}
	holdUps = slices.DeleteFunc(holdUps, func(h holdUp) bool { return !h.overlaps(c.period) })
	withoutExcuse := slices.DeleteFunc(slices.Clone(holdUps), func(h holdUp) bool { return h.needs != nil })
	if rule := o.ruleBrokenBy(c, holdUps); rule != "" {
		o.fail(rule, c.to, c)
	} else if o.ruleBrokenBy(c, withoutExcuse) != "" {
		for _, h := range holdUps {
			o.use(h.needs...)
		}
	}
}

// meetsSilence reports whether any server is silent for the call's instance during the call.
func (o *serviceOracle) meetsSilence(c *instanceCall) bool {
	return slices.ContainsFunc(o.expectations[c.instance], func(e expectation) bool {
		return e.incident.kind.evidence == serverSilent && e.incident.overlaps(c.period)
	})
}

// ruleBrokenBy returns the rule that a call breaks despite some hold-ups, or "".
func (o *serviceOracle) ruleBrokenBy(c *instanceCall, holdUps []holdUp) string {
	in := o.service.instances[c.instance]
	readyAt, mayFail := c.from, false
	for _, h := range holdUps {
		readyAt = max(readyAt, h.to)
		mayFail = mayFail || h.mayFail
	}
	turns := 1
	if in.program.maxOpen == 1 {
		turns = in.workers
	}
	if in.program.closesConns() && o.meetsSilence(c) {
		readyAt += loginGrace
	}
	timedOut := in.deadline > 0 && c.length() >= in.deadline
	switch {
	case c.to > readyAt+usualCallTime+in.roundTrips(turns*usualCallRoundTrips):
		return "a call waits too long"
	case c.err != nil && !mayFail && !timedOut:
		return "a call fails"
	default:
		return ""
	}
}
