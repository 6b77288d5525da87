package election

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

// These scripts cover the defaults, under which the writes stay on one server until an operator moves them.

// outages are the ways in which a stops answering. Each returns the function that ends it.
var outages = map[string]func(*script) (end func()){
	"killed": func(s *script) func() { s.a.kill(); return s.a.start },
	"frozen": func(s *script) func() { s.a.frozen = true; return func() { s.a.frozen = false } },
	"killed behind a proxy": func(s *script) func() {
		s.a.refusal = Vanished
		s.a.kill()
		return s.a.start
	},
	// disable_on_error does that when the provider's connection breaks.
	"killed, and its subscribers disable themselves": func(s *script) func() {
		s.a.kill()
		enable := raise(&s.a.links[1].disabled, &s.a.links[2].disabled)
		return func() { s.a.start(); enable() }
	},
}

// holdBackCommits lets a make commits that no other server has, until the returned function is called.
func (s *script) holdBackCommits() (release func()) {
	release = raise(&s.a.links[1].stalled, &s.a.links[2].stalled)
	s.run(500 * time.Millisecond)
	return release
}

func TestWritesAndReadsWaitForAMissingWriter(t *testing.T) {
	for name, begin := range outages {
		for _, setup := range []setup{withTable, {}, {requiresFirstListed: true}} {
			for _, restarts := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s, restarts %t, %+v", name, restarts, setup), func(t *testing.T) {
					s := newScript(t, setup)
					release := s.holdBackCommits()
					end := begin(s)
					if restarts {
						s.restartAll(nil, 0)
					}
					require.Regexp(t, `\ba\b`, s.writesWait())
					require.Equal(t, "a", s.instances[0].verdict.Reader)
					release()
					end()
					s.writesGoTo(s.a, 2*failoverTime)
					require.Empty(t, s.b.commits)
				})
			}
		}
	}
}

func TestProgramThatOnlyReadsWaitsForAMissingWriter(t *testing.T) {
	for _, setup := range []setup{withTable, {}} {
		s := newScript(t, setup)
		s.restartToRead()
		s.a.kill()
		s.run(10 * time.Second)
		require.Equal(t, "a", s.instances[0].verdict.Reader)
		require.NotEmpty(t, s.instances[0].verdict.Why)
	}
}

// restartToRead replaces the instances by ones that never write.
func (s *script) restartToRead() {
	s.restartAll(nil, 0)
	for _, in := range s.instances {
		in.election.WantsWrites = false
	}
	s.run(time.Second)
}

func TestReadsLeaveAMissingWriterAfterTheDelay(t *testing.T) {
	for name, begin := range outages {
		for _, hasTable := range []bool{true, false} {
			t.Run(fmt.Sprint(name, ", ", hasTable), func(t *testing.T) {
				s := newScript(t, setup{hasTable: hasTable, replacesSilent: true})
				s.restartToRead()
				begin(s)
				s.run(failoverDelay - 2*step)
				require.Equal(t, "a", s.instances[0].verdict.Reader)
				s.run(time.Second)
				require.Equal(t, "b", s.instances[0].verdict.Reader)
			})
		}
	}
}

func TestReadsThatAcceptOlderRowsGoOn(t *testing.T) {
	for name, begin := range outages {
		for _, hasTable := range []bool{true, false} {
			t.Run(fmt.Sprint(name, ", ", hasTable), func(t *testing.T) {
				s := newScript(t, setup{hasTable: hasTable, acceptsOlderRows: true})
				begin(s)
				s.writesWait()
				require.Contains(t, []string{"b", "c"}, s.instances[0].verdict.Reader)
			})
		}
	}
}

// The program can't write yet, and pgx would read there too.
func TestWithoutTheTableReadsGoToTheFirstListedServer(t *testing.T) {
	s := newScript(t, setup{requiresFirstListed: true})
	s.c.kill()
	s.restartAll(nil, 0)
	s.writesWait()
	require.Equal(t, "a", s.instances[0].verdict.Reader)
}

func TestWithoutTheTableReadsStayUntilTheSuccessorHasTheCommits(t *testing.T) {
	s := newScript(t, setup{})
	s.holdBackCommits()
	s.a.setReadOnly(true)
	s.writesWait()
	require.Equal(t, "a", s.instances[0].verdict.Reader)
}

func TestWithoutTheTableAReadOnlyWriterThatStopsTooSoonIsAwaited(t *testing.T) {
	s := newScript(t, setup{})
	release := s.holdBackCommits()
	s.a.setReadOnly(true)
	s.run(500 * time.Millisecond)
	s.a.kill()
	require.Contains(t, s.writesWait(), "a may have had the writes")
	release()
	s.a.start()
	s.writesGoTo(s.b, 2*failoverTime)
}

func TestDelayCountsForAClosedPortToo(t *testing.T) {
	s := newScript(t, setup{hasTable: true, replacesSilent: true})
	s.a.kill()
	s.run(failoverDelay - 2*step)
	require.Empty(t, s.b.commits)
	s.writesGoTo(s.b, failoverTime)
}

func TestWritesReturnOnlyByTheList(t *testing.T) {
	s := newScript(t, withTable)
	s.a.setReadOnly(true)
	s.writesGoTo(s.b, 2*failoverTime)
	s.a.setReadOnly(false)
	s.run(3 * handBackTime)
	s.restartAll(nil, 0)
	s.run(3 * handBackTime)
	require.Same(t, s.b, s.lastWriter)
	require.Zero(t, s.b.record.CanceledHandovers)
}

// The instances read the tables once a minute, and the new one is still empty.
func TestMoveReadsTheTablesAgain(t *testing.T) {
	t.Run("return", func(t *testing.T) {
		s := newScript(t, setup{hasTable: true, ordersAsListed: true})
		s.a.setReadOnly(true)
		s.writesGoTo(s.b, 2*failoverTime)
		s.b.hasNewTable, s.c.hasNewTable = true, true
		s.a.setReadOnly(false)
		commits := len(s.a.commits)
		s.run(3 * handBackTime)
		require.Len(t, s.a.commits, commits)
		s.writesGoTo(s.b, time.Second)
	})
	t.Run("handover", func(t *testing.T) {
		s := newScript(t, withTable)
		s.a.hasNewTable, s.c.hasNewTable = true, true
		s.a.setReadOnly(true)
		s.writesGoTo(s.c, 2*failoverTime)
		require.Empty(t, s.b.commits)
	})
	for _, setup := range []setup{withTable, {}} {
		t.Run(fmt.Sprint("no server has it, ", setup.hasTable), func(t *testing.T) {
			s := newScript(t, setup)
			s.a.hasNewTable = true
			s.a.setReadOnly(true)
			require.Contains(t, s.writesWait(), "lacks the published table public.new")
			s.b.hasNewTable = true
			s.writesGoTo(s.b, lagTolerance+failoverTime)
		})
	}
}

func TestWithoutAKeyOnlyTheFirstListedServerGetsWrites(t *testing.T) {
	s := newScript(t, setup{requiresFirstListed: true})
	s.restart(0, []int{1, 0, 2})
	s.run(10 * time.Second)
	require.Zero(t, s.instances[0].committedAt)
	require.Regexp(t, "anywriter mesh install.*writer_order=identity", s.instances[0].verdict.Why)
	s.b.kill() // it may have commits of programs on pgx
	s.run(10 * time.Second)
	require.Zero(t, s.instances[0].committedAt)
}

func TestWithoutAKeyAHandoverPassesAReadOnlyFirstServer(t *testing.T) {
	s := newScript(t, setup{requiresFirstListed: true})
	s.a.setReadOnly(true)
	s.writesGoTo(s.b, 2*failoverTime)
}

// The second instance has writer_order=identity, and may not elect a writer. Its transaction on a must end first.
func TestFirstElectionOfTheFirstListedServerWaitsForThePresentWriter(t *testing.T) {
	for seed := range uint64(20) {
		s := newSeededScript(t, setup{}, seed+1)
		s.longestTransaction = time.Second
		s.instances[1].mayOnlyRead = true
		s.restart(0, []int{2, 0, 1})
		s.instances[0].election.RequiresFirstListed = true
		s.run(time.Second)
		s.a.open["7:1"] = true
		for _, server := range s.servers {
			server.access = meshrecord.Writable
		}
		s.run(2 * handoverLimit)
		require.Empty(t, s.c.commits)
		delete(s.a.open, "7:1")
		s.writesGoTo(s.c, 2*failoverTime)
		s.run(time.Second)
		require.False(t, s.a.record.Overtaken || s.b.record.Overtaken)
	}
}

// The first instance is anywriter mesh install, which lists c first. The second is a program that lists a first. It
// notices the table only when a is stepping down, and is then quicker than the command.
func TestFirstElectionPassesThroughNoThirdServer(t *testing.T) {
	for seed := range uint64(20) {
		s := newSeededScript(t, setup{requiresFirstListed: true}, seed+1)
		s.restart(0, []int{2, 1, 0})
		s.run(time.Second)
		command, program := s.instances[0], s.instances[1]
		resumeProgram := raise(&program.paused)
		for _, server := range s.servers {
			server.access = meshrecord.Writable
		}
		require.True(t, s.runUntil(failoverTime, func() bool { return s.a.record.State == meshrecord.SteppingDown }))
		resumeCommand := raise(&command.paused)
		resumeProgram()
		s.run(meshrecord.Validity / 2)
		resumeCommand()
		s.writesGoTo(s.c, 2*failoverTime)
		require.Empty(t, s.b.commits)
	}
}

// The first server is writable again with a backlog, and new instances see b only just before its crash.
func TestWithoutTheTableANewInstanceAwaitsAFormerWriterThatCrashes(t *testing.T) {
	s := newScript(t, setup{})
	s.a.setReadOnly(true)
	s.writesGoTo(s.b, 2*failoverTime)
	release := raise(&s.b.links[0].stalled)
	s.run(time.Second)
	s.a.setReadOnly(false)
	s.run(2 * time.Second)
	s.restartAll(nil, 0)
	s.run(500 * time.Millisecond)
	s.b.kill()
	require.Contains(t, s.writesWait(), "b may have had the writes")
	release()
	s.b.start()
	s.writesGoTo(s.a, 2*failoverTime)
}

// An operator frees the log that the dead writer's slots hold on the reserves. Its commits can still reach them.
func TestDroppedSlotsGiveNoWriterUp(t *testing.T) {
	for _, setup := range []setup{withTable, {requiresFirstListed: true}} {
		s := newScript(t, setup)
		s.holdBackCommits()
		s.a.kill()
		s.run(2 * time.Second)
		s.b.links[0], s.c.links[0] = nil, nil
		s.writesWait()
		s.restartAll(nil, 0)
		s.writesWait()
		require.Equal(t, "a", s.instances[0].verdict.Reader)
	}
}

func TestWithoutTheTableAnInstanceThatStartsDuringAHandoverAwaitsTheWriter(t *testing.T) {
	s := newScript(t, setup{requiresFirstListed: true})
	s.holdBackCommits()
	s.a.setReadOnly(true)
	s.run(500 * time.Millisecond)
	s.restartAll(nil, 0)
	require.Contains(t, s.writesWait(), "has yet to apply")
	s.a.kill()
	s.run(handoverWindow)
	require.Contains(t, s.writesWait(), "a may have had the writes")
}

// A migration has created and filled a table on each server, without REFRESH PUBLICATION.
func TestTableWithRowsThatAllSubscriptionsLackStopsAHandover(t *testing.T) {
	s := newScript(t, withTable)
	for _, server := range s.servers {
		server.fixedTables = append(server.tables(), tablesRow("rows", "all", "public.notes"))
	}
	s.a.setReadOnly(true)
	require.Contains(t, s.writesWait(), "lacks the published table public.notes")
}

// A server whose port is closed only to the instances may still send commits, whatever failover_delay says.
func TestClosedPortOfAWriterThatStillReplicatesGetsTimeToApply(t *testing.T) {
	s := newScript(t, withFailover)
	s.cutOff(s.a)
	for range lagTolerance / step {
		s.b.position++
		require.False(t, s.runUntil(step, s.hasNominee))
	}
}
