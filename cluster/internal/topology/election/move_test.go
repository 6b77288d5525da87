package election

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

// absences are the ways in which c can miss commits of a. Each returns the function that ends it.
var absences = map[string]func(*script) (end func()){
	"down":    func(s *script) func() { s.c.kill(); return s.c.start },
	"stopped": func(s *script) func() { return raise(&s.a.links[s.c.index].broken) },
	"stalled": func(s *script) func() { return raise(&s.a.links[s.c.index].stalled) },
}

// departures are the ways in which a loses the writes. Each returns the function that lets it have them again.
var departures = map[string]func(*script) (end func()){
	"crash":    func(s *script) func() { s.a.kill(); return s.a.start },
	"handover": func(s *script) func() { s.a.setReadOnly(true); return func() { s.a.setReadOnly(false) } },
}

// departureSetups has the keys with which each departure moves the writes, and they return.
var departureSetups = map[string]setup{"crash": withFailover, "handover": withReturn}

// overtake lets c get the commits of b before the last ones of a, and returns the writes to a.
func (s *script) overtake(absence, departure string) {
	endAbsence := absences[absence](s)
	s.run(2 * lagTolerance)
	endDeparture := departures[departure](s)
	s.writesGoTo(s.b, 2*failoverTime+lagTolerance)
	release := raise(&s.a.links[s.c.index].stalled)
	s.restartAll(nil, 0) // only the records remember
	endAbsence()
	s.run(2 * time.Second)
	release()
	endDeparture()
	s.writesGoTo(s.a, 2*handBackTime)
	require.True(s.t, s.c.hasOldRows)
}

func TestOvertakenReserveGetsNoWritesUntilItIsAccepted(t *testing.T) {
	for absence := range absences {
		for departure := range departures {
			t.Run(absence+", "+departure, func(t *testing.T) {
				s := newScript(t, departureSetups[departure])
				s.overtake(absence, departure)
				s.c.kill()
				s.c.start()
				s.restartAll(nil, 0)
				s.run(2 * lagTolerance)
				before := s.records()
				s.run(time.Second)
				require.Equal(t, before, s.records())
				s.b.setReadOnly(true)
				s.a.setReadOnly(true)
				require.Regexp(t, "^c was down or behind when the writes moved.*anywriter mesh accept", s.writesWait())

				s.c.excuse()
				s.c.record.Overtaken = false
				s.c.record.Serial++
				s.writesGoTo(s.c, 2*failoverTime)
			})
		}
	}
}

// No instance has had a writer since c returned, and so none has brought the reserves' records up to date.
func TestOvertakenReserveIsRecordedWhileTheWritesWait(t *testing.T) {
	s := newScript(t, withFailover)
	s.c.kill()
	s.run(time.Second)
	s.a.kill()
	s.writesGoTo(s.b, 2*failoverTime)
	s.b.setReadOnly(true)
	s.c.start()
	require.Contains(t, s.writesWait(), "c was down or behind")
	require.True(t, s.c.record.Overtaken)
}

// Its record says that it lacks the writer's commits, as does that of a server which has yet to join.
func TestReserveThatFellBehindAndThenStoppedIsOvertaken(t *testing.T) {
	s := newScript(t, withTable)
	release := absences["stalled"](s)
	s.run(2 * lagTolerance)
	s.c.kill()
	s.a.setReadOnly(true)
	s.writesGoTo(s.b, 2*failoverTime)
	release()
	s.c.start()
	s.run(time.Second)
	require.True(t, s.c.record.Overtaken)
}

// No record can say that c is behind, because there is no writer meanwhile.
func TestReserveThatIsBehindAWriterWithoutARecordIsOvertaken(t *testing.T) {
	s := newScript(t, withTable)
	absences["stalled"](s)
	s.writesGoTo(s.a, time.Second)
	s.a.record = meshrecord.Record{}
	s.restartAll(nil, 0)
	s.writesGoTo(s.b, 2*failoverTime+lagTolerance)
	s.run(time.Second)
	require.True(t, s.c.record.Overtaken)
}

func TestCrashOvertakesAReserveThatIsKnownToBeBehind(t *testing.T) {
	for name, fallBehind := range map[string]func(*script){
		"by its record": func(s *script) {
			s.run(2 * lagTolerance)
			s.restartAll(nil, 0)
			s.run(500 * time.Millisecond)
		},
		"by the writer's last report": func(s *script) {
			s.c.access = meshrecord.Readable
			s.run(2 * lagTolerance)
			s.after(time.Second, func() { s.c.access = meshrecord.Writable })
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScript(t, withFailover)
			absences["stalled"](s)
			fallBehind(s)
			s.a.kill()
			s.writesGoTo(s.b, 3*failoverTime)
			s.run(time.Second)
			require.True(t, s.c.record.Overtaken)
		})
	}
}

// It will get a copy of the writer's rows.
func TestServerThatHasYetToJoinIsNotOvertaken(t *testing.T) {
	for _, list := range [][]int{{0, 1, 2}, {0, 1}} {
		s := newScript(t, withFailover)
		s.unlink(s.c)
		s.c.record = meshrecord.Record{}
		s.c.start()
		s.run(time.Second)
		s.restart(0, list)
		s.restart(1, list)
		s.run(time.Second)
		s.a.kill()
		s.writesGoTo(s.b, 2*failoverTime)
		s.restartAll(nil, 0)
		s.run(time.Second)
		require.False(t, s.c.record.Overtaken)
	}
}

func TestNothingWaitsForAReserveThatIsOvertakenAlready(t *testing.T) {
	s := newScript(t, withReturn)
	s.overtake("down", "handover")
	s.run(time.Second)
	absences["stalled"](s)
	s.a.setReadOnly(true)
	s.writesGoTo(s.b, failoverTime+defaultProbeInterval)
	s.c.kill()
	s.a.setReadOnly(false)
	s.writesGoTo(s.a, handBackTime)
}

func TestFormerWriterIsOvertakenIfTheWritesMoveTwiceWithoutIt(t *testing.T) {
	s := newScript(t, withFailover)
	s.a.kill()
	s.writesGoTo(s.b, 2*failoverTime)
	s.run(2 * lagTolerance)
	s.b.setReadOnly(true)
	s.writesGoTo(s.c, 2*failoverTime)
	s.a.start()
	s.run(3 * handBackTime)
	require.Same(t, s.c, s.lastWriter)
	require.True(t, s.a.record.Overtaken)
}

func TestOneFaultOvertakesNoServer(t *testing.T) {
	faults := map[string]func(*script) (end func()){
		"writer restarts while a reserve is down": func(s *script) func() {
			s.c.kill()
			s.run(time.Second)
			s.a.kill()
			s.a.start()
			return s.c.start
		},
		"handover that no instance can tell a reserve": func(s *script) func() {
			heal := raise(&s.instances[0].paths[s.c.index].silent, &s.instances[1].paths[s.c.index].silent)
			s.run(2 * overdueAfter)
			s.a.setReadOnly(true)
			return func() { heal(); s.a.setReadOnly(false) }
		},
		"crash": departures["crash"], "handover": departures["handover"],
	}
	for name, begin := range faults {
		for seed := range uint64(5) {
			t.Run(fmt.Sprint(name, ", ", seed), func(t *testing.T) {
				s := newSeededScript(t, cmp.Or(departureSetups[name], withReturn), seed+1)
				end := begin(s)
				s.run(2 * lagTolerance)
				end()
				s.run(2 * handBackTime)
				s.writesGoTo(s.a, time.Second)
				for _, server := range s.servers {
					require.False(t, server.record.Overtaken, server.addr)
				}
			})
		}
	}
}

func TestHandoverWaitsForAReserveThatLagsALittle(t *testing.T) {
	for _, setup := range []setup{withTable, {}} {
		s := newScript(t, setup)
		release := absences["stalled"](s)
		s.run(500 * time.Millisecond)
		s.a.setReadOnly(true)
		s.run(2 * time.Second)
		require.Equal(t, "c has yet to apply the last commits of a", s.instances[0].verdict.Why)
		release()
		s.writesGoTo(s.b, failoverTime)
		s.run(time.Second)
		require.False(t, s.c.hasOldRows)
		require.False(t, s.c.record.Overtaken)
	}
}

// handOverToLast moves the writes to c, and leaves a and b read-only.
func (s *script) handOverToLast() {
	s.b.setReadOnly(true)
	s.run(time.Second)
	s.a.setReadOnly(true)
	s.writesGoTo(s.c, 2*failoverTime)
	s.run(time.Second)
}

func TestReturnWaitsForAReserveThatItWouldOvertake(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		s := newScript(t, withReturn)
		s.handOverToLast()
		s.a.kill()
		if restarts {
			s.restartAll(nil, 0)
		}
		s.b.setReadOnly(false)
		s.run(3 * handBackTime)
		require.Same(t, s.c, s.lastWriter)
		s.a.start()
		s.writesGoTo(s.b, handBackTime)
		s.run(time.Second)
		require.False(t, s.a.record.Overtaken)
	}
}

// Programs on pgx write to the first listed server that runs.
func TestReturnByTheListWaitsOnlyForEarlierServers(t *testing.T) {
	s := newScript(t, withReturn)
	s.a.setReadOnly(true)
	s.writesGoTo(s.b, 2*failoverTime)
	s.run(time.Second)
	s.c.kill()
	s.a.setReadOnly(false)
	s.writesGoTo(s.a, handBackTime)

	s = newScript(t, withFailover)
	s.b.setReadOnly(true)
	s.run(time.Second)
	s.a.kill()
	s.writesGoTo(s.c, 2*failoverTime)
	s.b.setReadOnly(false)
	s.run(3 * handBackTime)
	s.restartAll(nil, 0)
	s.run(3 * handBackTime)
	require.Empty(t, s.b.commits)
	s.a.start()
	s.writesGoTo(s.a, 2*handBackTime)
}

// Both reserves are behind after a bulk update, and c needs a little longer for it.
func TestHandoverGivesTheOtherReservesTimeAfterTheSuccessor(t *testing.T) {
	for _, setup := range []setup{withTable, {}} {
		for _, absence := range []string{"stalled", "stopped"} {
			s := newScript(t, setup)
			s.after(5*time.Second, raise(&s.a.links[s.b.index].stalled))
			s.after(7*time.Second, absences[absence](s))
			s.run(time.Second)
			s.a.setReadOnly(true)
			s.writesGoTo(s.b, 10*time.Second)
			s.run(3 * time.Second)
			require.False(t, s.c.hasOldRows)
			require.False(t, s.c.record.Overtaken)
		}
	}
}

func TestReturnIsCanceledIfAReserveStopsMeanwhile(t *testing.T) {
	s := newScript(t, withReturn)
	s.handOverToLast()
	s.b.setReadOnly(false)
	require.True(t, s.runUntil(handBackTime, func() bool { return s.c.record.State == meshrecord.HandingBack }))
	s.a.kill()
	s.writesGoTo(s.c, 2*handoverLimit)
}

func TestOvertakenReserveHidesNoOtherCause(t *testing.T) {
	s := newScript(t, withTable)
	s.a.setReadOnly(true)
	s.writesGoTo(s.b, 2*failoverTime)
	s.run(time.Second)
	s.a.record.Overtaken = true
	s.a.setReadOnly(false)
	s.b.frozen = true
	require.Contains(t, s.writesWait(), "gets no answer from b")
}

func TestHandoverOnAMeshByTriggersOvertakesAServerThatIsDown(t *testing.T) {
	s := newScript(t, setup{hasTable: true, ordersAsListed: true, hidesLinks: true})
	s.c.kill()
	s.a.setReadOnly(true)
	s.writesGoTo(s.b, 2*failoverTime)
	s.c.start()
	s.run(time.Second)
	require.True(t, s.c.record.Overtaken)
	require.False(t, s.a.record.Overtaken)
}

func TestSecondBallotKeepsAReadyReserveReady(t *testing.T) {
	s := newScript(t, withFailover)
	absences["stalled"](s)
	s.run(time.Second)
	s.a.kill()
	require.True(t, s.runUntil(failoverTime, func() bool { return s.c.record.Ballot != 0 }))
	require.Equal(t, meshrecord.LacksMissingCommits, s.c.record.Lacks, "it trails b")
	s.b.record.Ballot++
	s.b.record.Serial++
	s.writesGoTo(s.b, 2*failoverTime)
	s.run(time.Second)
	require.False(t, s.c.record.Overtaken)
}

// As by the restore of a dump, the record is lost while no instance runs.
func TestWriterThatHasLostItsRecordIsNotOvertaken(t *testing.T) {
	s := newScript(t, withReturn)
	s.a.record = meshrecord.Record{}
	s.restartAll(nil, 0)
	s.writesGoTo(s.b, 2*failoverTime)
	s.writesGoTo(s.a, handBackTime)
}
