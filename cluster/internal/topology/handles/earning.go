package handles

import (
	"math"
	"time"
)

// A node earns slots for as long as they don't make its leases slower, as a TCP Vegas sender earns
// its window (L. Brakmo, L. Peterson, IEEE JSAC 13(8), 1995). A server with room answers as fast with
// twice the slots, and a saturated one takes twice as long.

const (
	// minEarningLease is the mean duration below which leases earn no slot. The program's own
	// processors limit such work, and 16 slots allow 16,000 calls a second.
	minEarningLease = time.Millisecond
	// tolerance is the factor by which the typical lease may differ from the baseline.
	tolerance = 1.5
	// steadyTolerance applies instead while all work has a slot. A busy machine varies by less, and fewer
	// slots would make the work wait.
	steadyTolerance = 2
	// headroom keeps a saturated server busy: its slots are this factor above the number that it can serve
	// without a queue.
	headroom = 1.25

	// Up to cautiousSlots the slots grow by at most Base at a time. So a saturated server gets more only if
	// several measurements in a row are wrong.
	cautiousSlots = 44
	// burstInUse is the mean number of slots in use while a burst just fills those.
	burstInUse = cautiousSlots * 2 / 3
	// Beyond them the slots grow by the factor fastGrowth. That is the square of tolerance, and so the largest
	// step that slowedBySlots judges by its own size. They do so at once if long leases have brought
	// fastGrowthFrom slots into use.
	fastGrowthFrom, fastGrowth = 36, tolerance * tolerance

	// After slots have made the leases slower, the next try waits for a pause that quadruples. The longest
	// is below the idle time of the surplus connections, so the tries cause no logins.
	minPause, maxPause = 250 * time.Millisecond, 16 * time.Second
)

// Earning is what a node's leases have shown of the slots that help it. The zero value has earned none.
type Earning struct {
	// slots includes Base. It is 0 if none are earned.
	slots int
	// baseline is the typical lease without a queue at the server: that without earned slots, or a shorter
	// one since.
	baseline time.Duration
	// atBase is the last measurement without earned slots. The cautious steps are also compared with its mean.
	atBase measurement
	window window
	last   measurement
	// deviated is set if last was outside the tolerance. One such window may be a stall.
	deviated bool

	// knee is the estimate of the slots that saturate the server, with headroom. It limits them until
	// pausedUntil. pause is the length of that time, or 0 if more slots have helped since.
	knee        int
	pause       time.Duration
	pausedUntil int64
	saturation  saturation
}

// saturation remembers that slots have made the leases slower, also across a new baseline. The leases in a
// server's queue all wait for the same few long statements. So they look precise although one window differs
// much from the next, and one of the many tries would succeed by chance. Longer windows prevent that.
type saturation struct {
	windowLeases int
	until        int64
}

func (s saturation) recent(now int64) bool { return now < s.until }

// minLeases returns how many leases a window needs.
func (s saturation) minLeases(now int64) int {
	if s.recent(now) {
		return s.windowLeases
	}
	return minWindowLeases
}

// confirmed returns the state after a failed try. It lasts beyond the next try.
func (s saturation) confirmed(now int64) saturation {
	return saturation{windowLeases: min(4*s.minLeases(now), saturatedWindowLeases), until: now + int64(2*maxPause)}
}

// MayEarn reports whether the leases so far are long enough to earn slots, so that the server's limit matters.
func (e Earning) MayEarn() bool {
	leases := e.window.leases
	return e.slots > 0 || leases.count > 0 && leases.measurement().mean >= minEarningLease
}

// next returns the state after the leases that have ended at a node. waiting is set if work waits for it.
func (e Earning) next(f SlotFacts, n NodeSlots, waiting bool) Earning {
	if loginsPending := n.Conns < n.InUse*7/8; loginsPending {
		e.window = window{skip: n.InUse / 2} // the server doesn't have the whole load yet
		return e
	}
	e.window = e.window.add(n.Ended, f.Now)
	// Each slot must have its turn, because the first leases after a step have found a shorter queue.
	if !e.window.complete(f.Now, max(e.saturation.minLeases(f.Now), n.InUse)) {
		return e
	}
	m, slots := e.window.leases.measurement(), e.slots
	e = e.judge(f, m, n.Conns, waiting)
	e.last, e.window = m, window{beganAt: f.Now}
	switch skip := min(n.InUse, m.inUse); {
	case e.slots > slots:
		e.window = window{skip: skip}
	case e.slots < slots: // the slowest leases end last, and must not raise a new baseline
		e.window = window{skip: skip, notBefore: f.Now + int64(LongLease)}
	}
	return e
}

// judge returns the state after a measurement.
func (e Earning) judge(f SlotFacts, m measurement, conns int, waiting bool) Earning {
	slower, faster := e.totalSlowdown(m) > tolerance, ratio(e.baseline, m.typical) > tolerance
	unchanged := !slower && !faster
	// While all work has a slot, a change that does no harm needs no new baseline.
	harmless := !waiting && (faster || slower && e.totalSlowdown(m) <= steadyTolerance)
	switch {
	case m.mean < minEarningLease:
		e.slots = 0
		return e
	case e.slots == 0:
		e.baseline, e.atBase = m.typical, m
	case e.slowedBySlots(m):
		return e.backOff(m, f.Base, f.Now)
	case unchanged, harmless && faster && m.inUse > cautiousSlots:
		e.baseline = min(e.baseline, m.typical)
	case harmless:
		return e
	case !e.deviated:
		e.deviated = true
		return e
	case slower && waiting && m.inUse <= cautiousSlots: // a step's first window may have had cheaper work
		return Earning{saturation: e.saturation.confirmed(f.Now)}
	default:
		// The work or the server has changed. If the leases are faster with half the slots, they
		// deviate again. Otherwise the slots return.
		return Earning{slots: halved(m.inUse), baseline: m.typical, saturation: e.saturation}
	}
	return e.grow(m, conns, f.Base, f.Now)
}

func ratio[T int | time.Duration](a, b T) float64 { return float64(a) / float64(max(b, 1)) }

// followsStep reports whether clearly more slots are in use than in the last window.
func (e Earning) followsStep(m measurement) bool { return ratio(m.inUse, e.last.inUse) > 1.1 }

// slowedBySlots reports whether a step has made the leases slower. Twice the slots may cost a factor of √2,
// which is halfway between a server with room and a saturated one.
func (e Earning) slowedBySlots(m measurement) bool {
	const leastSlowdown = 1.2 // less may be noise
	step := ratio(m.inUse, e.last.inUse)
	gainedLittle := m.slowdown(e.last) > max(math.Sqrt(step), leastSlowdown)
	return e.followsStep(m) && (gainedLittle || e.totalSlowdown(m) > tolerance)
}

// totalSlowdown returns by which factor the leases are slower than without a queue at the server.
func (e Earning) totalSlowdown(m measurement) float64 {
	slowdown := ratio(m.typical, e.baseline)
	if m.inUse <= cautiousSlots && e.atBase.mean != 0 {
		return max(slowdown, m.slowdown(e.atBase))
	}
	return slowdown
}

// backOff returns the state after slots have made the leases slower.
func (e Earning) backOff(m measurement, base int, now int64) Earning {
	withoutQueue := float64(m.inUse) / max(e.totalSlowdown(m), m.slowdown(e.last)) // by Little's law
	e.knee = max(min(int(headroom*withoutQueue), m.inUse), base)
	e.pause = min(max(4*e.pause, minPause), maxPause)
	e.pausedUntil, e.deviated = now+int64(e.pause), false
	e.saturation = e.saturation.confirmed(now)
	e.slots = e.knee
	if m.inUse <= cautiousSlots {
		e.slots = 0 // it costs little to measure the baseline again
	}
	return e
}

// halved returns the slots with which a new baseline is tested, or 0 for Base.
func halved(inUse int) int {
	if inUse/2 < fastGrowthFrom {
		return 0
	}
	return inUse / 2
}

// grow returns the state after a measurement within the tolerance. It starts from the slots that were in
// use, because the others have proven nothing. Those last for as long as their connections.
func (e Earning) grow(m measurement, conns, base int, now int64) Earning {
	var next int
	switch {
	case e.slots > 0 && e.last.inUse < fastGrowthFrom && e.followsStep(m):
		next = e.slots // a cautious step needs a second window, in case the first had cheaper work
	case e.slots >= cautiousSlots && m.inUse >= burstInUse, e.slots == 0 && m.inUse >= fastGrowthFrom:
		next = int(fastGrowth * float64(m.inUse))
	case e.saturation.recent(now) && m.inUse < burstInUse:
		next = min(m.inUse, base) + base // each try uses the connections of the last
	default:
		next = min(m.inUse+base, cautiousSlots)
	}
	e.slots, e.deviated = max(next, min(e.slots, conns)), false
	switch {
	case now < e.pausedUntil:
		e.slots = min(e.slots, e.knee)
	case ratio(m.inUse, e.knee) > headroom:
		e.pause = 0
	}
	if e.slots <= base {
		e.slots = 0
	}
	return e
}
