package logins

import (
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	// start is the time of a table's events.
	start = int64(time.Hour)
	ms    = time.Millisecond
	// wait is the MaxWait of the requests.
	wait = 100 * ms
)

var (
	errFull    = errors.New("too many clients")
	errTooSoon = errors.New("rate exceeded")

	full        = ConnectEnded{Err: errFull, Full: true}
	timeout     = WaitTimedOut{Dialing: true}
	noSession   = SessionAwaited{Failure: Failure{Err: io.EOF}}
	rateLimited = RateLimited{Err: errTooSoon, Pause: 300 * ms}
	denied      = ProberLoginChecked{Result: Denied}
	paused      = ProberPaused{Limit: MaxDeniedBackoff}
	stalled     = slices.Repeat([]Event{timeout}, stallThreshold)
)

func stateAfter(events ...Event) (s State) {
	for _, e := range events {
		s = Step(s, e, start)
	}
	return s
}

// ask calls NextDial some time after start, for a caller that has just begun.
func ask(s State, r Request, after time.Duration) (State, Verdict) {
	r.BeganAt, r.MaxWait = start+int64(after), wait
	return NextDial(s, r, r.BeganAt)
}

func TestNextDial(t *testing.T) {
	retry := Verdict{Wait: stallRetryWait, keepDials: keptDials}
	for _, c := range []struct {
		name    string
		events  []Event
		after   time.Duration
		request Request
		want    Verdict
	}{
		{"an operation waits as usual", nil, 0, Request{}, Verdict{Wait: wait}},
		{"also after a few timeouts", stalled[1:], 0, Request{}, Verdict{Wait: wait}},
		{"but not for stalled dials", stalled, 249 * ms, Request{}, Verdict{Err: ErrStalled}},
		{"nor does a waiting one", stalled, 249 * ms, Request{Caller: WaitingOperation}, Verdict{Err: ErrStalled}},
		{"nor a trial", stalled, 249 * ms, Request{Caller: Trial}, Verdict{Err: ErrStalled}},
		{"a retry waits briefly", stalled, 250 * ms, Request{}, retry},
		{"and makes room in a full pool", stalled, 250 * ms, Request{PoolFull: true}, Verdict{Wait: stallRetryWait, keepDials: 1}},
		{"a response ends the stall", append(stalled, DialEnded{}), 0, Request{}, Verdict{Wait: wait}},
		{"a failed dial doesn't", append(stalled, DialEnded{Err: io.EOF}), 0, Request{}, Verdict{Err: ErrStalled}},
		{"waits for busy connections are no stall", slices.Repeat([]Event{WaitTimedOut{}}, 9), 0, Request{}, Verdict{Wait: wait}},

		{"the pool dials side by side", nil, 0, Request{Caller: Pool, Opening: true}, Verdict{}},
		{"a full server gets a pause", []Event{full}, 49 * ms, Request{Caller: Pool}, Verdict{Err: errFull}},
		{"then one dial", []Event{full}, 50 * ms, Request{Caller: Pool}, Verdict{}},
		{"and no second", []Event{full}, 50 * ms, Request{Caller: Pool, Opening: true}, Verdict{Err: errFull}},
		{"the pause doubles", []Event{full, full}, 99 * ms, Request{Caller: Pool}, Verdict{Err: errFull}},
		{"up to a limit", []Event{full, full, full, full}, 150 * ms, Request{Caller: Pool}, Verdict{}},
		{"the prober's offer ends it", []Event{full, ConnOffered{}}, 0, Request{Caller: Pool}, Verdict{}},
		{"so does a login", []Event{full, ConnectEnded{}}, 0, Request{Caller: Pool, Opening: true}, Verdict{}},
		{"or a closed port", []Event{full, ConnectEnded{Err: io.EOF, Gone: true}}, 0, Request{Caller: Pool, Opening: true}, Verdict{}},
		{"but no other error", []Event{full, ConnectEnded{Err: io.EOF}}, 0, Request{Caller: Pool}, Verdict{Err: errFull}},

		{"a trial dials", nil, 0, Request{Caller: TrialStart, FreshSince: start, Opening: true}, Verdict{}},
		{"not beside the prober", []Event{ProberLoginBegan{}}, 0, Request{Caller: TrialStart, FreshSince: start}, Verdict{Err: errLoginRunning}},
		{"unless that login is old", []Event{ProberLoginBegan{}}, ms, Request{Caller: TrialStart, FreshSince: start + 1}, Verdict{}},
		{"or over", []Event{ProberLoginBegan{}, ProberLoginEnded{}}, 0, Request{Caller: TrialStart, FreshSince: start}, Verdict{}},

		{"a renewal waits as usual", []Event{LoginTimed{Took: ms}}, 0, Request{Caller: Renewal}, Verdict{Wait: wait}},
		{"longer for a distant server", []Event{LoginTimed{Took: time.Second}}, 0, Request{Caller: Renewal}, Verdict{Wait: 2 * time.Second}},
		{"not after a slow login", []Event{LoginTimed{Took: slowLogin + 1}}, 0, Request{Caller: Renewal}, Verdict{Err: errHardToReplace}},
		{"nor after a failed one", []Event{LoginTimed{Failed: true}}, troubleWindow - 1, Request{Caller: Renewal}, Verdict{Err: errHardToReplace}},
		{"until that is long ago", []Event{LoginTimed{Failed: true}}, troubleWindow, Request{Caller: Renewal}, Verdict{Wait: wait}},
		{"or the prober has logged in", []Event{LoginTimed{Failed: true}, ProberLoginBegan{}, ProberLoginEnded{Connected: true}}, 0, Request{Caller: Renewal}, Verdict{Wait: wait}},
		{"a renewal never retries stalled dials", stalled, time.Hour, Request{Caller: Renewal}, Verdict{Err: ErrStalled}},

		{"a node that is back is refilled", nil, 0, Request{Caller: Refill}, Verdict{}},
		{"unless it refuses the client", nil, 0, Request{Caller: Refill, Refused: true}, Verdict{Err: errRefused}},

		{"the prober ignores the pool's troubles", append(stalled, full, noSession), 0, Request{Caller: Prober}, Verdict{}},
		{"it has a pause of its own", []Event{denied, paused}, 499 * ms, Request{Caller: Prober}, Verdict{Err: errNotDue}},
		{"which ends", []Event{denied, paused}, 500 * ms, Request{Caller: Prober}, Verdict{}},
		{"and doubles", []Event{denied, paused, paused}, 999 * ms, Request{Caller: Prober}, Verdict{Err: errNotDue}},
		{"up to the last limit", []Event{paused, paused, paused, ProberPaused{Limit: time.Second}}, time.Second, Request{Caller: Prober}, Verdict{}},
		{"a waiting operation ends it", []Event{denied, paused, ProberWanted{}}, 0, Request{Caller: Prober}, Verdict{}},
		{"so does a stop", []Event{denied, paused, ProberLoginChecked{}}, 0, Request{Caller: Prober}, Verdict{}},

		{"a denied login is tried after its pause", []Event{paused, paused, paused, paused}, 0, Request{Caller: RefusalCheck, SinceDial: 4 * time.Second}, Verdict{}},
		{"not before", []Event{paused, paused, paused, paused}, 0, Request{Caller: RefusalCheck, SinceDial: time.Second}, Verdict{Err: errNotDue}},

		{"a login waits for the rate limit", []Event{rateLimited}, 100 * ms, Request{Caller: Login}, Verdict{Err: errTooSoon, RetryAfter: 200 * ms}},
		{"which no second refusal prolongs", []Event{rateLimited, RateLimited{Err: io.EOF, Pause: time.Hour}}, 300 * ms, Request{Caller: Login}, Verdict{}},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, v := ask(stateAfter(c.events...), c.request, c.after)
			require.ErrorIs(t, v.Err, c.want.Err)
			v.Err = c.want.Err
			require.Equal(t, c.want, v)
		})
	}
}

// A caller asks each millisecond. turns has the times at which it may dial.
func TestCallersTakeTurns(t *testing.T) {
	for _, c := range []struct {
		name    string
		events  []Event
		request Request
		turns   []int
	}{
		{"stalled dials are retried ever more rarely", stalled, Request{}, []int{250, 750, 1750, 3750, 6250, 8750}},
		{"not without another node", stalled, Request{Caller: WaitingOperation}, []int{250, 500, 750, 1000}},
		{"nor by trials", stalled, Request{Caller: Trial}, []int{250, 500, 750, 1000}},
		{"a pooler without sessions slows waiting operations for a while", []Event{noSession}, Request{Caller: WaitingOperation}, []int{0, 50, 100, 150, 200, 201, 202}},
		{"but no others", []Event{noSession}, Request{}, []int{0, 1, 2}},
		{"and no trials", []Event{noSession}, Request{Caller: Trial}, []int{0, 1, 2}},
		{"a session ends that", []Event{noSession, SessionAwaited{}}, Request{Caller: WaitingOperation}, []int{0, 1, 2}},
		{"so does a denial", []Event{noSession, SessionAwaited{Failure: noSession.Failure, Denied: true}}, Request{Caller: WaitingOperation}, []int{0, 1, 2}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := stateAfter(c.events...)
			var turns []int
			for at := range c.turns[len(c.turns)-1] + 1 {
				var v Verdict
				s, v = ask(s, c.request, time.Duration(at)*ms)
				if v.Allowed() {
					turns = append(turns, at)
				}
			}
			require.Equal(t, c.turns, turns)
		})
	}
}

func TestTrialsDialOneAtATime(t *testing.T) {
	s, _ := ask(State{}, Request{Caller: TrialStart, FreshSince: start}, 0)
	allowed := func(r Request) bool {
		_, v := ask(s, r, time.Second)
		return v.Allowed()
	}
	require.False(t, allowed(Request{Caller: TrialStart, FreshSince: start, Opening: true}))
	require.True(t, allowed(Request{Caller: TrialStart, FreshSince: start}), "the dial has ended")
	require.True(t, allowed(Request{Caller: TrialStart, FreshSince: start + 1, Opening: true}), "a newer operation waits")
}

func TestRefusalChecksBecomeRare(t *testing.T) {
	var s State
	var pauses []time.Duration
	for since := time.Duration(0); len(pauses) < 8; since += 100 * ms {
		var v Verdict
		s, v = ask(s, Request{Caller: RefusalCheck, SinceDial: since}, 0)
		if v.Allowed() {
			pauses, since = append(pauses, since/ms), 0
		}
	}
	require.Equal(t, []time.Duration{500, 1000, 2000, 4000, 8000, 16000, 30000, 30000}, pauses)
}

// TestInvariants checks the invariants of State and its parts on random histories. The seeds are fixed.
func TestInvariants(t *testing.T) {
	events := []Event{
		DialEnded{},
		DialEnded{Err: io.EOF},
		timeout, timeout, timeout, timeout, timeout,
		WaitTimedOut{},
		LoginTimed{Took: ms},
		LoginTimed{Failed: true},
		full,
		ConnectEnded{},
		ConnectEnded{Err: io.EOF},
		ConnOffered{},
		noSession,
		SessionAwaited{},
		rateLimited, denied, paused,
		ProberWanted{},
		ProberLoginChecked{Result: Succeeded},
	}
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		var s State
		for now := start; now < start+int64(20*time.Second); now += random.Int64N(int64(100 * ms)) {
			before := Step(s, events[random.IntN(len(events))], now)
			var v Verdict
			s, v = NextDial(before, Request{Caller: Caller(random.IntN(int(Login) + 1)), BeganAt: now, MaxWait: wait}, now)
			if !v.Allowed() {
				before.session.retry = s.session.retry // a stall may refuse a caller that has had this turn
				require.Equal(t, before, s, "seed %d: a refusal takes no turn", seed)
			}
			require.Equal(t, s.full == fullServer{}, !s.ServerFull(), "seed %d", seed)
			require.Equal(t, s.stall.retry == backoff{}, s.StallErr(now) == nil, "seed %d", seed)

			later := now + int64(troubleWindow)
			for _, caller := range []Caller{Operation, WaitingOperation, TrialStart, Trial, Refill, Prober, RefusalCheck, Pool, Login} {
				r := Request{Caller: caller, BeganAt: later, FreshSince: later, SinceDial: MaxDeniedBackoff}
				_, v = NextDial(s, r, later)
				require.NoError(t, v.Err, "seed %d: caller %d waits for ever", seed, caller)
			}
		}
	}
}
