package election

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

// drop drops a subscription. It returns the function that creates it again, without a copy.
func (s *script) drop(reader, provider *modelServer) (create func()) {
	l := provider.links[reader.index]
	provider.links[reader.index] = nil
	return func() {
		l.sent, l.confirmed = nil, provider.position
		reader.has[provider.index] = len(provider.commits)
		provider.links[reader.index] = l
	}
}

func TestReserveThatHasSkippedCommitsGetsNoWrites(t *testing.T) {
	gaps := map[string]func(*script){
		"dropped": func(s *script) { s.after(time.Second, s.drop(s.b, s.a)) },
		"stuck, and then dropped": func(s *script) {
			repair := raise(&s.a.links[s.b.index].broken)
			s.run(2 * lagTolerance)
			s.after(time.Second, s.drop(s.b, s.a))
			repair()
		},
		"dropped while the reserve is down and the writer restarts": func(s *script) {
			s.b.kill()
			s.after(5*time.Second, s.drop(s.b, s.a))
			s.a.kill()
			s.a.start()
			s.after(3*time.Second, s.b.start)
		},
		"dropped before its provider gets the writes": func(s *script) {
			s.b.setReadOnly(true)
			create := s.drop(s.b, s.c)
			s.run(time.Second)
			s.a.setReadOnly(true)
			s.writesGoTo(s.c, 2*failoverTime)
			s.run(time.Second)
			create()
			s.b.setReadOnly(false)
			s.a.setReadOnly(false)
		},
		"dropped for one write of a short program": func(s *script) {
			for _, in := range s.instances {
				in.exit()
			}
			create := s.drop(s.b, s.a)
			s.run(time.Second)
			s.restart(0, s.list())
			before := s.transactions
			require.True(s.t, s.runUntil(2*overdueAfter, func() bool { return s.transactions > before }))
			s.instances[0].exit()
			create()
			s.restartAll(nil, 0)
		},
	}
	for name, skip := range gaps {
		for _, equalSlotNames := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", ", equalSlotNames), func(t *testing.T) {
				s := newScript(t, setup{hasTable: true, ordersAsListed: true, equalSlotNames: equalSlotNames})
				skip(s)
				s.run(2 * handBackTime)
				s.restartAll(nil, 0)
				s.writesGoTo(s.a, time.Second)
				s.c.setReadOnly(true)
				s.a.setReadOnly(true)
				require.Regexp(t, "^b .*has lost its subscription to the writer.*anywriter mesh accept", s.writesWait())
				require.False(t, s.a.record.Overtaken || s.c.record.Overtaken)
			})
		}
	}
}

func TestFirstWriterThatHasLostItsSlotGetsNoWritesBack(t *testing.T) {
	s := newScript(t, withFailover)
	s.a.kill()
	s.writesGoTo(s.b, 2*failoverTime)
	s.after(3*time.Second, s.drop(s.a, s.b))
	s.after(time.Second, s.a.start)
	s.run(2 * handBackTime)
	require.Same(t, s.b, s.lastWriter)
	require.True(t, s.a.record.Overtaken)
}

func TestListedStrangerHidesNoGap(t *testing.T) {
	s := newScriptWithStranger(t, withTable, nil)
	s.c.record.SubscribedToAll = false
	s.c.record.Serial++
	s.run(time.Second)
	s.drop(s.c, s.b)
	s.run(2 * time.Second)
	require.True(t, s.c.record.Overtaken)
}

func TestMissingSubscriptionAloneBarsNoServer(t *testing.T) {
	histories := map[string]func(*script){
		"the writer has just lost power": func(s *script) {
			s.replacesSilent = true // the model counts a frozen server as dead; the instances have no such key
			for _, p := range s.instances[0].peers {
				p.unsubscribedAt = s.now // an earlier doubt must not count
			}
			s.run(time.Second)
			s.a.frozen = true
			s.run(2 * s.latency)
			s.unlink(s.a)
			s.writesGoTo(s.b, 3*failoverTime)
		},
		"it is between two reserves": func(s *script) { s.after(2*time.Second, s.drop(s.b, s.c)) },
		"a new server joins the writer last": func(s *script) {
			s.rebuild(s.c, func() {
				s.after(time.Second, s.drop(s.c, s.b))
				s.after(time.Second, s.drop(s.b, s.c))
				s.after(4*time.Second, s.drop(s.c, s.a))
				s.after(4*time.Second, s.drop(s.a, s.c))
			})
		},
		"an instance doesn't list the other end of a chain": func(s *script) {
			s.a.setReadOnly(true)
			s.writesGoTo(s.b, 2*failoverTime)
			s.restart(0, []int{1, 2})
			s.rebuild(s.c, func() { s.drop(s.c, s.a); s.drop(s.a, s.c) })
			s.a.record.SubscribedToAll = false
			s.run(2 * time.Second)
			s.restartAll(nil, 0)
			s.a.setReadOnly(false)
			s.run(time.Second)
			s.b.setReadOnly(true)
			s.writesGoTo(s.a, 2*failoverTime)
		},
		"an operator has accepted the server": func(s *script) {
			s.drop(s.b, s.a)
			s.run(2 * time.Second)
			s.b.record.Overtaken = false
			s.b.record.Serial++
		},
	}
	for name, play := range histories {
		for seed := range uint64(5) {
			t.Run(fmt.Sprint(name, ", ", seed), func(t *testing.T) {
				s := newSeededScript(t, withTable, seed+1)
				play(s)
				s.run(2 * lagTolerance)
				for _, server := range s.servers {
					require.False(t, server.record.Overtaken, server.addr)
				}
			})
		}
	}
}

// rebuild replaces a server by one without a record, whose links relink sets.
func (s *script) rebuild(server *modelServer, relink func()) {
	server.kill()
	server.record = meshrecord.Record{}
	relink()
	server.start()
}

// The instance reads the role some time after the links, and under load that can take long.
func TestSubscribersRoleDeposesNoWriter(t *testing.T) {
	a, b := &Server{Addr: "a", ReadOnly: true, IsSubscriber: true}, &Server{Addr: "b", TakesWrites: true}
	e, now := Election{Servers: []*Server{a, b}, WantsWrites: true}, time.Unix(1000, 0)
	for range 10 {
		e.Record(a, reportOf(meshrecord.Record{Term: 2, State: meshrecord.Writer}, now), now)
		e.Record(b, reportOf(meshrecord.Record{Term: 2}, now), now)
		require.False(t, e.Decide(now).Ready)
		require.False(t, a.Swap != nil && a.Swap.Next.State != meshrecord.Writer)
		now = now.Add(overdueAfter)
	}
}
