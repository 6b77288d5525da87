package election

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

// promotion is an instance that has written on a1, which has then stopped. a2 has a1's record.
type promotion struct {
	Election
	a1, a2, b *Server
	now       time.Time
}

// newPromotion takes the position of a2's log. b had applied a1's log up to 100.
func newPromotion(position uint64, streamsFromA2 bool) *promotion {
	p := &promotion{now: time.Unix(1000, 0)}
	p.a1, p.a2, p.b = &Server{Addr: "a1", TakesWrites: true}, &Server{Addr: "a2", TakesWrites: true}, &Server{Addr: "b", TakesWrites: true}
	p.Election = Election{Servers: []*Server{p.a1, p.b}, WantsWrites: true}
	p.Rand = rand.New(rand.NewPCG(1, 0))
	ofA := reportOf(meshrecord.Record{Version: 1, Term: 2, State: meshrecord.Writer, Run: 1, HadSubscription: true}, p.now)
	ofA.Run, ofA.Position, ofA.Feeds, ofA.Slots = 1, 100, []string{"ba"}, map[string]meshrecord.Slot{"ab": {Confirmed: 100, Active: true}}
	ofB := reportOf(meshrecord.Record{Version: 1, Term: 2, Run: 2, HadSubscription: true}, p.now)
	ofB.Run, ofB.Position, ofB.Feeds, ofB.Slots = 2, 7, []string{"ab"}, map[string]meshrecord.Slot{"ba": {Confirmed: 7, Active: true}}
	p.Record(p.a1, ofA, p.now)
	p.Record(p.b, ofB, p.now)
	p.Decide(p.now)

	p.a1.ProbeFailed()
	p.a1.Refused(Closed, p.now)
	ofA.Run, ofA.Position, ofA.Slots = 3, position, map[string]meshrecord.Slot{"ab": {Confirmed: 50, Active: streamsFromA2}}
	p.Record(p.a2, ofA, p.now)
	p.Servers = []*Server{p.a1, p.b, p.a2}
	return p
}

func TestPromotedStandbyOfTheWriterIsNominated(t *testing.T) {
	p := newPromotion(100, true)
	require.Equal(t, "a2 is being elected", p.Decide(p.now).Why)
	require.True(t, p.a2.Swap.Next.Nominee)
}

// It may be a copy of a1's files, while a1 runs behind a firewall.
func TestCopyThatFeedsNoReserveReplacesNoWriter(t *testing.T) {
	p := newPromotion(100, false)
	require.Contains(t, p.Decide(p.now).Why, "a1")
	require.Nil(t, p.a2.Swap)
	require.Nil(t, p.b.Swap)
}

func TestPromotedStandbyThatLacksCommitsGetsNoWrites(t *testing.T) {
	p := newPromotion(99, false)
	p.Decide(p.now)
	grown := p.a2.report // its own log has passed that position when b connects
	grown.Position, grown.Slots = 150, map[string]meshrecord.Slot{"ab": {Confirmed: 50, Active: true}}
	p.Record(p.a2, grown, p.now)
	require.Contains(t, p.Decide(p.now).Why, "a2 was promoted in the writer's place, but lacks commits")
	marked := p.a2.report
	marked.Record, marked.Stored, marked.Position = p.a2.Swap.Next, "y", 200

	restarted := Election{Servers: []*Server{p.b, p.a2}, WantsWrites: true}
	restarted.Record(p.a2, marked, p.now)
	v := restarted.Decide(p.now)
	require.Contains(t, v.Why, "but lacks commits")
	require.Empty(t, v.Reader)
}
