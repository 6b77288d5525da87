package handles

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// server returns how long a lease takes while some are in use.
type server func(inUse int, random *rand.Rand) time.Duration

func withRoom(lease time.Duration) server {
	return func(int, *rand.Rand) time.Duration { return lease }
}

// saturatedAt is a server on which the leases beyond knee queue.
func saturatedAt(knee int, lease time.Duration) server {
	return func(inUse int, _ *rand.Rand) time.Duration {
		return lease * time.Duration(max(inUse, knee)) / time.Duration(knee)
	}
}

// mixed makes a share of a server's leases longer by a factor.
func mixed(s server, share float64, factor time.Duration) server {
	return func(inUse int, random *rand.Rand) time.Duration {
		if random.Float64() < share {
			return factor * s(inUse, random)
		}
		return s(inUse, random)
	}
}

// closedLoop is a model of callers without a pause on one node. It calls NextSlots at each tick.
type closedLoop struct {
	callers int
	tick    time.Duration
	node    NodeSlots
	now     int64
	random  *rand.Rand
	// countsLongLeases adds the rule for long leases. It needs a server whose leases don't all end at once.
	countsLongLeases bool
	// running has the leases in use.
	running []modelLease
}

type modelLease struct{ beganAt, endsAt int64 }

func newClosedLoop(callers int) *closedLoop {
	node := NodeSlots{Slots: 16, MaxConnections: math.MaxInt}
	return &closedLoop{callers: callers, tick: time.Millisecond, node: node, now: 1, random: rand.New(rand.NewPCG(1, 2))}
}

// onTwoCores is a server with one queue for two processors. work returns the processor time of a lease.
func (l *closedLoop) onTwoCores(work server) server {
	var firstFreeAt, secondFreeAt int64
	return func(inUse int, random *rand.Rand) time.Duration {
		endsAt := max(firstFreeAt, l.now) + int64(work(inUse, random))
		firstFreeAt, secondFreeAt = min(endsAt, secondFreeAt), max(endsAt, secondFreeAt)
		return time.Duration(endsAt - l.now)
	}
}

// run returns the mean and the highest number of slots in use.
func (l *closedLoop) run(d time.Duration, s server) (mean float64, peak int) {
	steps := int(d / l.tick)
	for range steps {
		l.now += int64(l.tick)
		l.step(s)
		mean += float64(len(l.running)) / float64(steps)
		peak = max(peak, len(l.running))
	}
	return mean, peak
}

func (l *closedLoop) step(s server) {
	n := &l.node
	n.InUse, n.Ended, n.LongLeases = len(l.running), LeaseTimes{}, 0
	running := l.running[:0]
	for _, lease := range l.running {
		if lease.endsAt <= l.now {
			n.Ended.Add(time.Duration(lease.endsAt-lease.beganAt), n.InUse)
			continue
		}
		running = append(running, lease)
		if l.countsLongLeases && l.now-lease.beganAt >= int64(LongLease) {
			n.LongLeases++
		}
	}
	inUse := min(n.Slots, l.callers)
	for len(running) < inUse {
		running = append(running, modelLease{l.now, l.now + int64(s(inUse, l.random))})
	}
	l.running, n.InUse, n.Conns = running, len(running), max(n.Conns, len(running))
	f := SlotFacts{Now: l.now, Base: 16, Handles: l.callers, Nodes: []NodeSlots{*n}}
	if len(running) < l.callers {
		f.Wanted = []balancer.Set{balancer.Set{}.With(0)}
	}
	a := NextSlots(f, *n)
	n.Slots, n.Earning = a.Slots, a.Earning
}

func TestServerWithRoomEarnsASlotForEachHandle(t *testing.T) {
	for name, s := range map[string]server{
		"2 ms":                         withRoom(2 * time.Millisecond),
		"40 ms":                        withRoom(40 * time.Millisecond),
		"a tenth takes 40 ms":          mixed(withRoom(200*time.Microsecond), 0.1, 200),
		"half takes seven times":       mixed(withRoom(5*time.Millisecond), 0.5, 7),
		"one in a hundred is a report": mixed(withRoom(10*time.Millisecond), 0.01, 30),
		"a few wait for some lock":     mixed(withRoom(10*time.Millisecond), 0.002, 100),
	} {
		for _, callers := range []int{30, 50, 200} {
			l := newClosedLoop(callers)
			l.run(3*time.Second, s)
			mean, peak := l.run(30*time.Second, s)
			assert.GreaterOrEqual(t, mean, 0.98*float64(callers), name)
			assert.Equal(t, callers, peak, name)
		}
	}
}

func TestShortLeasesEarnNoSlot(t *testing.T) {
	_, peak := newClosedLoop(500).run(10*time.Second, withRoom(900*time.Microsecond))
	require.Equal(t, 16, peak)
}

func TestSaturatedServerEarnsFewSlots(t *testing.T) {
	for name, s := range map[string]server{
		"uniform": saturatedAt(2, 4*time.Millisecond),
		"mixed":   mixed(saturatedAt(2, 250*time.Microsecond), 0.1, 20),
	} {
		mean, peak := newClosedLoop(300).run(time.Duration(longtest.Count(t, 1, 10, 60))*time.Minute, s)
		assert.LessOrEqual(t, peak, cautiousSlots, name)
		assert.Less(t, mean, 24.0, name)
	}
}

// Some long statements in a row delay all leases of a window alike. Those may become long leases, which
// add a few slots.
func TestQueueOfMixedStatementsEarnsFewSlots(t *testing.T) {
	for name, work := range map[string]server{
		"a quarter takes 13 ms": mixed(withRoom(time.Millisecond), 0.25, 13),
		"a tenth takes 20 ms":   mixed(withRoom(500*time.Microsecond), 0.1, 40),
	} {
		for seed := range longtest.Count(t, 5, 20, 20) {
			l := newClosedLoop(300)
			l.tick = 3 * time.Millisecond
			l.countsLongLeases = true
			l.random = rand.New(rand.NewPCG(uint64(seed), 2))
			_, peak := l.run(80*time.Second, l.onTwoCores(work))
			assert.LessOrEqual(t, peak, cautiousSlots+16, "%s, seed %d", name, seed)
		}
	}
}

// A change of speed must not pass for the effect of the slots, whenever it comes.
func TestSaturatedServerChangesItsSpeed(t *testing.T) {
	const dear = 5 * time.Millisecond
	for _, factor := range []time.Duration{2, 3, 10} {
		for at := 100 * time.Millisecond; at < 3*time.Second; at += 73 * time.Millisecond {
			l := newClosedLoop(300)
			for range 2 {
				_, before := l.run(at, saturatedAt(2, dear))
				_, after := l.run(2*time.Second, saturatedAt(2, dear/factor))
				require.LessOrEqual(t, max(before, after), cautiousSlots, "%d times cheaper after %v", factor, at)
			}
		}
	}
}

func TestSlotsSettleNearTheKnee(t *testing.T) {
	for _, knee := range []int{20, 25, 40, 63, 100, 150} {
		t.Run(fmt.Sprint(knee), func(t *testing.T) {
			l, s := newClosedLoop(400), saturatedAt(knee, 10*time.Millisecond)
			l.run(10*time.Second, s)
			mean, _ := l.run(time.Minute, s)
			require.GreaterOrEqual(t, mean, float64(knee))
			require.LessOrEqual(t, mean, 1.6*float64(knee))
		})
	}
}

func TestEarnedSlotsAfterAChange(t *testing.T) {
	const callers = 200
	for name, c := range map[string]struct {
		then     server
		min, max float64
	}{
		"the server saturates":    {saturatedAt(2, time.Millisecond), 16, 32},
		"the leases are short":    {withRoom(500 * time.Microsecond), 16, 16.1},
		"the leases take longer":  {withRoom(30 * time.Millisecond), callers - 0.1, callers + 0.1},
		"the leases take shorter": {withRoom(3 * time.Millisecond), callers - 0.1, callers + 0.1},
	} {
		l := newClosedLoop(callers)
		l.run(5*time.Second, withRoom(10*time.Millisecond))
		l.run(3*time.Second, c.then)
		mean, _ := l.run(5*time.Second, c.then)
		assert.True(t, c.min-0.01 <= mean && mean <= c.max, "%s: %.1f slots", name, mean)
	}
}

func TestOneSlowWindowCostsNoSlot(t *testing.T) {
	l, s := newClosedLoop(200), withRoom(10*time.Millisecond)
	l.run(5*time.Second, s)
	l.run(10*time.Millisecond, withRoom(100*time.Millisecond))
	mean, _ := l.run(time.Second, s)
	require.InDelta(t, 200, mean, 0.01)
}

func TestEarnedSlotsLeaveRoomForOthers(t *testing.T) {
	l, s := newClosedLoop(200), withRoom(10*time.Millisecond)
	l.node.MaxConnections = 0
	_, peak := l.run(3*time.Second, s)
	require.Equal(t, 16, peak, "until the server has been asked")

	l.node.MaxConnections = 121
	_, peak = l.run(3*time.Second, s)
	require.Equal(t, 60, peak)

	l.node.FoundFullAt = l.now
	l.run(20*time.Millisecond, s)
	_, peak = l.run(FullServerPause-time.Second, s)
	require.Equal(t, 16, peak)
	_, peak = l.run(3*time.Second, s)
	require.Equal(t, 60, peak)
}

func TestEarnedSlotsOfSeveralNodes(t *testing.T) {
	const ms = time.Millisecond
	type node struct {
		typical time.Duration
		conns   int
	}
	for name, c := range map[string]struct {
		nodes  []node
		wanted [][]int
		want   []int
	}{
		"equal nodes":                     {[]node{{10 * ms, 40}, {14 * ms, 40}}, [][]int{{0, 1}}, []int{64, 64}},
		"a slow node gets none":           {[]node{{10 * ms, 40}, {30 * ms, 40}}, [][]int{{0, 1}}, []int{64, 16}},
		"unless some work needs it":       {[]node{{10 * ms, 40}, {30 * ms, 40}}, [][]int{{0, 1}, {1}}, []int{64, 64}},
		"or the other server is full":     {[]node{{10 * ms, 3}, {30 * ms, 40}}, [][]int{{0, 1}}, []int{64, 64}},
		"slots go with their connections": {[]node{{10 * ms, 25}, {10 * ms, 12}}, nil, []int{25, 16}},
	} {
		f := SlotFacts{Now: 1, Base: 16, Handles: 1000, Wanted: setsOf(c.wanted)}
		for i, n := range c.nodes {
			earning := Earning{slots: 64, last: measurement{mean: n.typical, typical: n.typical}}
			f.Nodes = append(f.Nodes, NodeSlots{Index: i, Slots: 40, Conns: n.conns, Earning: earning, MaxConnections: 1000})
		}
		require.Equal(t, c.want, slotsOfAll(f), name)
	}
}

func TestHarmlessChangesCostNoSlotWhileNoWorkWaits(t *testing.T) {
	for _, callers := range []int{30, 60, 200} {
		for _, lease := range []time.Duration{5 * time.Millisecond, 35 * time.Millisecond} {
			l := newClosedLoop(callers)
			l.run(5*time.Second, withRoom(20*time.Millisecond))
			mean, _ := l.run(3*time.Second, withRoom(lease))
			assert.InDelta(t, callers, mean, 0.01, "leases of %v", lease)
		}
	}
}

// Go's scheduler runs most goroutines at once, and lets a few wait for long.
func TestBusyProgramEarnsFewSlots(t *testing.T) {
	_, peak := newClosedLoop(500).run(20*time.Second, func(inUse int, random *rand.Rand) time.Duration {
		if random.IntN(10) > 0 {
			return time.Millisecond
		}
		return time.Duration(inUse-8) * 1500 * time.Microsecond
	})
	require.LessOrEqual(t, peak, cautiousSlots)
}
