package differential_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// This file judges the services on a mesh, whose instances elect the writer.

const (
	// electionTime is enough to elect a writer once the former one is known to have stopped: a second for the
	// writes that may be on their way, and a probe for each step.
	electionTime = time.Second + 2*probeInterval
	// silentApplyTime is how long a reserve whose log grows may still be applying a silent writer's commits,
	// whatever failover_delay says. The logs of the fake servers always grow.
	silentApplyTime = 3 * time.Second
	// electionRoundTrips is the most that an instance needs for an election on three servers.
	electionRoundTrips = 2 * identityRoundTrips
	// handBackTime is how long after a server has caught up the writes have returned to it: it must reconnect,
	// be found, and stay current for three seconds.
	handBackTime = usualReconnectDelay + redialTime + 3*time.Second + electionTime
)

func (o *serviceOracle) judgeMesh() {
	s, h := o.service, o.history
	for i, w := range h.writes {
		o.checkMeshWrite(w, h.writes[:i])
	}
	for _, c := range h.calls {
		if isLost := c.err == nil && c.kind.writes() && c.commits == 0; isLost || c.commits > 1 {
			o.fail("a write is lost or repeated", c.to, c)
		}
		var holdUps []holdUp
		for _, i := range s.incidents {
			holdUps = append(holdUps, s.meshHoldUps(i, s.instances[c.instance])...)
		}
		holdUps = slices.DeleteFunc(holdUps, func(h holdUp) bool { return !h.overlaps(c.period) })
		if rule := o.ruleBrokenBy(c, holdUps); rule != "" {
			o.fail(rule, c.to, c)
		}
		o.checkSessions(c)
	}
}

// checkMeshWrite checks the server of a write, and that no other server has just had one.
func (o *serviceOracle) checkMeshWrite(w sentWrite, earlier []sentWrite) {
	s := o.service
	var mayMove, maySplit bool
	for _, i := range s.incidents {
		if s.mayMoveWrites(i) && s.afterElection(i).contains(w.at) {
			mayMove = true
			outlastsDelay := s.setsFailoverDelay() && i.length()+redialTime+electionTime >= s.failoverDelay
			maySplit = maySplit || outlastsDelay && (i.victim != allInstances || i.kind.affectsOnlyLogins())
		}
	}
	var rule string
	if n := len(earlier); n > 0 && earlier[n-1].server != w.server && w.at-earlier[n-1].at < conflictWindow {
		rule = "two nodes get writes"
	} else if !mayMove && !s.isSettledWriter(w, earlier) {
		rule = "a write runs beside the one writer"
	}
	if rule != "" && !(maySplit && o.use(partialPartition)) {
		o.fail(rule, w.at, w)
	}
}

// isSettledWriter reports whether a write runs on the server that has the writes while no incident may move them.
// They return to the first server only with writer_order=listed.
func (s *service) isSettledWriter(w sentWrite, earlier []sentWrite) bool {
	var lastMoveEnd time.Duration
	for _, i := range s.incidents {
		if s.mayMoveWrites(i) && i.from < w.at {
			lastMoveEnd = max(lastMoveEnd, s.afterElection(i).to)
		}
	}
	switch n := len(earlier); {
	case s.order == listedOrder || lastMoveEnd == 0:
		return w.server == s.orderAt(0)[0]
	case n > 0 && earlier[n-1].at > lastMoveEnd:
		return w.server == earlier[n-1].server
	default:
		return true // the writes may have moved since the last one
	}
}

// mayBeWriter reports whether an incident's server may have the writes when the incident begins.
func (s *service) mayBeWriter(i incident) bool {
	mayHaveMoved := slices.ContainsFunc(s.incidents, func(earlier incident) bool { return earlier.from < i.from && s.mayMoveWrites(earlier) })
	return i.server == s.orderAt(0)[0] || mayHaveMoved && s.order != listedOrder
}

func (s *service) setsFailoverDelay() bool { return s.failoverDelay != defaultFailoverDelay }

// mayMoveWrites reports whether an incident of the writer may give the writes to another server.
func (s *service) mayMoveWrites(i incident) bool {
	return i.kind.readOnly || s.setsFailoverDelay() && i.kind.evidence != serverAnswers
}

// afterElection is when an incident's server may be without the writes.
func (s *service) afterElection(i incident) period {
	var distance time.Duration
	for _, in := range s.instances {
		distance = max(distance, in.roundTrips(electionRoundTrips))
	}
	return period{i.from, i.to + i.catchUpTime + handBackTime + distance}
}

// meshHoldUps returns when an incident may hold up the calls of an instance.
func (s *service) meshHoldUps(i incident, in instance) []holdUp {
	x := exposure{incident: i, service: s, instance: in, order: s.orderAt(i.from)}
	wait := func(from, to time.Duration) holdUp { return holdUp{period: period{from, to}, mayFail: true} }
	settledAt := s.afterElection(i).to
	switch {
	case !s.mayMoveWrites(i) && !i.hits(in):
		return nil
	case !s.mayBeWriter(i) && !x.mayLackSession():
		return nil
	case !s.mayMoveWrites(i) && i.kind.restarts: // the writer is elected again
		return []holdUp{wait(i.from, x.recoveredAt()+electionTime+in.roundTrips(electionRoundTrips))}
	case !s.mayMoveWrites(i):
		return []holdUp{wait(i.from, x.recoveredAt())}
	case i.victim != allInstances || i.kind.affectsOnlyLogins() || x.mayLackSession() || x.overlapsAnother():
		return []holdUp{wait(i.from, settledAt)}
	default: // the writes must go on between the failover and the return
		detection := goneDetectionTime
		if i.kind.evidence == serverSilent {
			detection = max(s.failoverDelay, silentApplyTime) + silenceDetectionTime
		} else if i.kind.restarts {
			detection += max(s.failoverDelay-time.Second, 0) // electionTime has its last second
		}
		movedAt := i.from + detection + electionTime + settledAt - x.to - x.catchUpTime - handBackTime
		return []holdUp{wait(i.from, movedAt), wait(i.to, settledAt)}
	}
}

// TestMeshOracleFindsPlantedFaults changes one fact in the history of a correct failover and return.
func TestMeshOracleFindsPlantedFaults(t *testing.T) {
	const second = time.Second
	s := &service{
		seed: 1, replication: pglogicalMesh, byIdentity: []int{0, 1}, byUptime: []int{0, 1},
		order: listedOrder, failoverDelay: 0, length: 20 * second,
		incidents: []incident{sharedIncident(0, "is killed", period{2 * second, 10 * second})},
	}
	s.instances = []instance{s.plainInstance(0, second/10), s.plainInstance(1, second/10)}
	correct := s.run(t)
	require.Empty(t, judgeService(correct).broken)
	require.Contains(t, correct.log.String(), `msg="anywriter: new writer" instance=0 node=db1:5432 why="db0:5432 has stopped"`)
	require.Contains(t, correct.log.String(), `node=db0:5432 why="it comes before db1:5432, and has caught up"`)
	for name, planted := range map[string]struct {
		rule  string
		write sentWrite
		call  instanceCall
	}{
		"two writers":   {rule: "two nodes get writes", write: sentWrite{at: 7 * second, server: 0}},
		"no return":     {rule: "a write runs beside the one writer", write: sentWrite{at: time.Minute, server: 1}},
		"late failover": {rule: "a call waits too long", call: instanceCall{period: period{3 * second, 5 * second}}},
		"error":         {rule: "a call fails", call: instanceCall{period: period{7 * second, 7 * second}, err: fmt.Errorf("planted")}},
	} {
		h := &serviceHistory{service: s, calls: append(slices.Clip(correct.calls), &planted.call), writes: append(slices.Clone(correct.writes), planted.write)}
		h.sortWrites()
		require.Contains(t, judgeService(h).broken, planted.rule+": the writer is killed", name)
	}
	s.failoverDelay = defaultFailoverDelay
	require.Contains(t, judgeService(correct).broken, "a write runs beside the one writer: the writer is killed", "a failover without the key")
}
