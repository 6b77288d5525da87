package election

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// giveUp excuses the other servers for the commits that they lack of a server, as a dropped subscription does.
func (s *script) giveUp(server *modelServer) {
	server.lost = len(server.commits)
}

// nameSuccessor nominates a server, as anywriter mesh handover --lost does.
func (s *script) nameSuccessor(server *modelServer) {
	server.record.Nominee, server.record.Ballot = true, s.term+1
	server.record.Serial++
}

func TestWriterThatAllReservesHaveLeftGetsNoWrites(t *testing.T) {
	drops := map[string]func(*script){
		"at once": func(s *script) { s.unlink(s.a) },
		"those to the writer first": func(s *script) {
			s.drop(s.b, s.a)
			s.drop(s.c, s.a)
			s.run(2 * time.Second)
			s.unlink(s.a)
		},
		"one reserve after the other": func(s *script) {
			s.drop(s.c, s.a)
			s.drop(s.a, s.c)
			s.run(2 * time.Second)
			s.unlink(s.a)
		},
	}
	for name, drop := range drops {
		for seed := range uint64(10) {
			t.Run(fmt.Sprint(name, ", ", seed), func(t *testing.T) {
				s := newSeededScript(t, withTable, seed+1)
				drop(s)
				require.Contains(t, s.writesWait(), "have dropped their subscriptions to a")
				if seed%2 == 0 {
					s.restartAll(nil, 0)
					s.writesWait()
				}
				s.a.kill()
				s.giveUp(s.a)
				require.Contains(t, s.writesWait(), "anywriter mesh handover --lost a")
				s.nameSuccessor(s.b)
				s.writesGoTo(s.b, 2*failoverTime)
				s.run(time.Second)
				require.False(t, s.b.record.Overtaken)
				require.Equal(t, name == "one reserve after the other", s.c.record.Overtaken)
			})
		}
	}
}

// Such an instance has never seen the writer's record.
func TestNewInstanceNamesNoSuccessorOfADesertedWriter(t *testing.T) {
	for name, list := range map[string][]int{"listed": {0, 1, 2}, "not listed": {1, 2}} {
		t.Run(name, func(t *testing.T) {
			s := newScript(t, withTable)
			s.unlink(s.a)
			s.writesWait()
			s.a.kill()
			s.giveUp(s.a)
			s.restart(0, list)
			s.restart(1, list)
			require.Contains(t, s.writesWait(), "anywriter mesh handover --lost")
			s.nameSuccessor(s.c)
			s.writesGoTo(s.c, 2*failoverTime)
		})
	}
}

// They have skipped the commits that the writer made before the instances noticed the drop.
func TestReservesThatSubscribeAgainAreOvertaken(t *testing.T) {
	for _, whileWritable := range []bool{true, false} {
		s := newScript(t, withTable)
		createB, createC := s.drop(s.b, s.a), s.drop(s.c, s.a)
		s.writesWait()
		for _, in := range s.instances {
			in.exit()
		}
		createB()
		createC()
		s.a.setReadOnly(!whileWritable)
		s.restartAll(nil, 0)
		if whileWritable {
			s.writesGoTo(s.a, time.Second)
			s.a.setReadOnly(true)
		}
		require.Contains(t, s.writesWait(), "has lost its subscription to the writer")
		require.True(t, s.b.record.Overtaken && s.c.record.Overtaken)
	}
}

func TestWriterKeepsTheWritesOfAMeshThatIsTakenApart(t *testing.T) {
	for name, play := range map[string]func(*script){
		"the reserves have left one another too": func(s *script) {
			s.unlink(s.a)
			s.run(2 * time.Second)
			s.unlink(s.b)
		},
		"the reserves have stopped": func(s *script) {
			s.unlink(s.a)
			s.run(2 * time.Second)
			s.b.kill()
			s.c.kill()
		},
		"reserves that were given up return": func(s *script) {
			s.b.kill()
			s.c.kill()
			s.run(2 * time.Second)
			s.b.leftovers.Feeds, s.c.leftovers.Feeds = []string{"a_to_b"}, []string{"a_to_c"}
			s.unlink(s.a)
			s.run(2 * time.Second)
			s.b.start()
			s.c.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScript(t, withTable)
			play(s)
			s.run(2 * time.Second)
			s.writesGoTo(s.a, time.Second)
		})
	}
}
