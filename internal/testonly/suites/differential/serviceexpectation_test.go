package differential_test

import (
	"slices"
	"time"
)

// This file says what an instance may do about an incident, and by when, unless it elects its writer.

const (
	// identityRoundTrips are a dial, a login, and the queries for a server's identity, role and progress.
	identityRoundTrips = 10
	// goneDetectionTime is how long it takes to find a closed port or a new role: a probe, and one that confirms it.
	goneDetectionTime = 2 * probeInterval
	// silenceDetectionTime may precede failover_delay: a probe must be sent and be late.
	silenceDetectionTime = time.Second
	// firstProbeTimeout is how long a host may be silent at the start, if failover_delay is shorter.
	firstProbeTimeout = 2 * time.Second
	// redialTime is the longest pause between a prober's logins at a node that is down or full, with its jitter.
	redialTime = 1500 * time.Millisecond
)

// expectation is what one instance may do about one incident. A nil period never comes.
type expectation struct {
	incident incident
	// mayLeave is when the instance may write to the successor. mustLeave is the part of it in which the
	// instance must not write to the incident's server.
	mayLeave, mustLeave *period
	successor           int
	// leavesAlone is the limit that lets the instance leave although others must stay, if any.
	leavesAlone []excuse
	// mayPrecede is when the instance may write to the server although others still wait for it. Only an
	// instance that needn't have given the server up has that period.
	mayPrecede *period
	// holdUps has the periods in which calls may wait.
	holdUps []holdUp
}

// holdUp is a period in which calls may wait, and miss their deadlines.
type holdUp struct {
	period
	// mayFail is set if calls may also fail before their deadlines.
	mayFail bool
	needs   []excuse
}

// exposure is an incident as one instance meets it.
type exposure struct {
	incident
	service  *service
	instance instance
	// order is that of the writers before the incident.
	order []int
	// noticedAt is when the instance begins to probe the server during the incident, at the latest.
	noticedAt time.Duration
	// mayCountAsLost is set if the instance may have given the server up before, and has slept since then.
	mayCountAsLost bool
}

// expect returns the expectation for an instance that an incident hits.
func (h *serviceHistory) expect(i incident, in instance) expectation {
	x := exposure{incident: i, service: h.service, instance: in, order: h.service.orderAt(i.from), noticedAt: i.from}
	if x.mayLackSession() {
		x.noticedAt = i.to
		if k := slices.IndexFunc(h.calls, func(c *instanceCall) bool { return c.instance == in.number && i.contains(c.from) }); k >= 0 {
			x.noticedAt = h.calls[k].from
		}
	}
	x.mayCountAsLost = in.program.closesConns() && slices.ContainsFunc(h.service.incidents, func(earlier incident) bool {
		between := period{earlier.to, i.from}
		isUse := func(c *instanceCall) bool { return c.instance == in.number && between.contains(c.from) }
		isRelated := earlier.server == i.server && earlier.to < i.from && earlier.hits(in)
		return isRelated && !slices.ContainsFunc(h.calls, isUse) && h.expect(earlier, in).mayLeave != nil
	})
	switch {
	case in.life.from > x.backAt():
		return expectation{incident: i}
	case i.server != x.order[0]:
		return x.ofReserve()
	case i.kind.evidence == serverAnswers:
		return x.ofAnsweringWriter()
	case i.kind.affectsOnlyLogins() && !x.mayLackSession(), x.endsWithinDelay():
		return x.staying()
	default:
		return x.ofLostWriter()
	}
}

// mayNotKnowCopies reports whether an instance may act at a time on the answer of only one of the copies.
// It takes that one for an only primary.
func (s *service) mayNotKnowCopies(in instance, at time.Duration) bool {
	if s.replication != serverCopies {
		return false
	}
	knownAt := slices.Repeat([]time.Duration{in.life.from + in.roundTrips(identityRoundTrips)}, len(in.hosts))
	for _, i := range s.incidents {
		if i.hits(in) && i.overlaps(period{in.life.from, knownAt[i.server]}) {
			knownAt[i.server] = exposure{incident: i, service: s, instance: in}.backAt()
		}
	}
	slices.Sort(knownAt)
	return at <= knownAt[1]
}

func (x exposure) identityTime() time.Duration { return x.instance.roundTrips(identityRoundTrips) }

// isNew reports whether the instance may not have learned the server's identity before the incident.
func (x exposure) isNew() bool { return x.instance.life.from+x.identityTime() >= x.from }

func (x exposure) mayLackSession() bool { return x.isNew() || x.instance.program.closesConns() }

// recoveredAt returns when calls must work again after the incident.
func (x exposure) recoveredAt() time.Duration { return x.to + redialTime + x.identityTime() }

// backAt returns when the server has its place back at the latest.
func (x exposure) backAt() time.Duration {
	if x.kind.readOnly {
		return x.to + goneDetectionTime + x.identityTime()
	}
	return x.recoveredAt() + returnTime
}

// delayEndsAt returns when failover_delay has passed at the earliest. It may count from the last answer.
func (x exposure) delayEndsAt() time.Duration {
	if x.mayCountAsLost {
		return x.from
	}
	lastAnswer := x.from - probeInterval - x.instance.roundTrips(2)
	if x.mayLackSession() {
		lastAnswer -= x.identityTime()
	}
	return max(lastAnswer, x.instance.life.from) + x.service.failoverDelay
}

// givenUpAt returns when the instance must have given up a server that doesn't answer.
func (x exposure) givenUpAt() time.Duration {
	wait := x.service.failoverDelay + silenceDetectionTime
	switch {
	case x.kind.evidence == serverGone:
		wait = goneDetectionTime
	case x.mayLackSession():
		wait = max(wait, firstProbeTimeout+probeInterval)
	}
	return x.noticedAt + wait + x.identityTime()
}

// endsWithinDelay reports whether a silent server can answer again before the delay has passed.
func (x exposure) endsWithinDelay() bool {
	answersAt := x.to
	if x.kind.loginTime > 0 {
		answersAt = min(x.to, max(x.from, x.instance.life.from)+x.kind.loginTime)
	}
	if x.kind.sessions == sessionsStall && !x.mayLackSession() {
		answersAt += x.instance.roundTrips(1)
	} else {
		answersAt += probeInterval + x.identityTime()
	}
	return x.kind.evidence == serverSilent && answersAt < x.delayEndsAt()
}

// ofReserve is for a server that isn't the writer. Only an instance without sessions waits for it.
func (x exposure) ofReserve() expectation {
	e := expectation{incident: x.incident}
	if x.mayLackSession() {
		e.holdUps = []holdUp{{period: period{x.from, min(x.givenUpAt(), x.recoveredAt())}}}
	}
	if x.kind.loginTime > 0 && x.mayLackSession() && x.kind.loginTime < max(x.service.failoverDelay, firstProbeTimeout) {
		e.holdUps[0].to = x.recoveredAt() // the server is never given up, and each wake allows it one login
	}
	precedesAWriter := x.instance.hosts[len(x.order)-1] != x.server
	if !x.overlapsAnother() {
		precedesAWriter = x.instance.listsBefore(x.server, x.order[0])
	}
	if x.refusesNewInstance() && precedesAWriter {
		e.holdUps = append(e.holdUps, holdUp{period{x.from, x.recoveredAt()}, true, []excuse{unidentifiedHostBlocks}})
	}
	return e
}

func (x exposure) overlapsAnother() bool {
	return slices.ContainsFunc(x.service.incidents, func(i incident) bool { return i.server != x.server && i.overlaps(x.period) })
}

func (x exposure) refusesNewInstance() bool {
	return x.kind.evidence == serverAnswers && x.kind.refusal != "" && x.isNew() && x.instance.life.from <= x.to
}

// staying is for a writer that keeps its place. Its sessions must outlast a stall.
func (x exposure) staying() expectation {
	onlyDelays := x.kind.refusal == "" && (x.kind.sessions == sessionsStall || x.kind.sessions == sessionsGoOn)
	e := expectation{incident: x.incident, successor: x.order[1]}
	e.holdUps = []holdUp{{period: period{x.from, x.recoveredAt()}, mayFail: !onlyDelays}}
	if x.isNew() { // the delay of older instances may have passed
		e.mayPrecede = &period{x.to, x.backAt()}
	}
	return e
}

func (x exposure) ofAnsweringWriter() expectation {
	e := x.staying()
	waitsForEver := x.service.failoverDelay > 0 && x.instance.listsBefore(x.server, e.successor)
	if x.refusesNewInstance() && !waitsForEver && x.delayEndsAt() < x.recoveredAt() {
		e.mayLeave = &period{x.delayEndsAt(), x.backAt()}
		e.leavesAlone = []excuse{unidentifiedWriter}
	}
	return e
}

// ofLostWriter is for a writer that is gone, or may be silent for longer than the delay.
func (x exposure) ofLostWriter() expectation {
	e := expectation{incident: x.incident, successor: x.order[1], mayLeave: &period{x.from - x.instance.roundTrips(1), x.backAt()}}
	if x.kind.evidence == serverSilent {
		e.mayLeave.from = x.delayEndsAt()
	}
	if x.victim != allInstances || x.kind.affectsOnlyLogins() {
		e.leavesAlone = []excuse{partialPartition}
	}
	if x.mayCountAsLost && x.kind.evidence == serverSilent {
		e.leavesAlone = []excuse{sleptThroughReturn}
	}
	mayHaveSession := x.kind.affectsOnlyLogins() && x.instance.life.from <= x.from
	mayLogIn := x.kind.loginTime > 0 && x.kind.loginTime < x.length()
	if mayHaveSession || mayLogIn || x.givenUpAt() > x.to {
		e.mayPrecede = &period{x.to, x.backAt()}
		e.holdUps = []holdUp{{period: period{x.from, x.recoveredAt()}, mayFail: true}}
	} else {
		e.holdUps = []holdUp{{period: period{x.from, x.givenUpAt()}, mayFail: true}}
		e.mustLeave = &period{x.givenUpAt(), x.to}
	}
	if x.kind.restarts && x.service.order == uptimeOrder {
		e.mayLeave, e.mustLeave, e.mayPrecede = nil, nil, nil // the order itself changes
	}
	return e
}
