package handles

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const ms = time.Millisecond

// script plays database/sql for a Set.
type script struct {
	Set
	now int64
}

func newScript() *script { return &script{now: 1} }

func (s *script) wait(d time.Duration) { s.now += int64(d) }

// put ends a checkout, and closes the handle if it isn't admitted.
func (s *script) put(h *Handle) bool {
	h.Return(s.now)
	admitted := s.Admit(h, s.now)
	if !admitted {
		s.close(h)
	}
	return admitted
}

func (s *script) close(h *Handle) { s.Close(h, false, s.now) }

// idleHandle returns a new handle after its first checkout.
func (s *script) idleHandle() *Handle {
	h := s.Open(s.now)
	s.put(h)
	return h
}

// useAfter checks an idle handle out after a time, and returns it.
func (s *script) useAfter(d time.Duration, h *Handle) {
	s.wait(d)
	h.CheckOut(s.now)
	s.put(h)
}

// expire has a handle used until shortly before a lifetime, and closed at its next checkout.
func (s *script) expire(lifetime time.Duration) {
	h := s.idleHandle()
	s.useAfter(lifetime-10*ms, h)
	s.wait(20 * ms)
	s.close(h)
}

func (s *script) limits() AgeLimits {
	limits, _ := s.AgeLimits()
	return limits
}

func TestMaxAge(t *testing.T) {
	for name, c := range map[string]struct {
		run  func(*script)
		want time.Duration
	}{
		"without proof": {func(s *script) { s.idleHandle() }, 2 * time.Second},
		"a checkout proves its handle's age": {func(s *script) {
			s.useAfter(time.Minute, s.idleHandle())
			s.idleHandle()
		}, time.Minute},
		"a long checkout proves nothing": {func(s *script) {
			h := s.Open(s.now)
			s.wait(time.Minute)
			s.put(h)
		}, 2 * time.Second},
		"a hidden checkout began after the last return": {func(s *script) {
			h := s.idleHandle()
			s.wait(time.Minute)
			s.put(h)
			s.wait(time.Hour)
			s.put(h)
		}, time.Minute},
		"a proof ends with its handle": {func(s *script) { s.expire(time.Minute) }, 2 * time.Second},
		"unless two generations agree": {func(s *script) {
			s.expire(time.Minute)
			s.expire(time.Minute)
		}, time.Minute - 10*ms},
		"one generation doesn't confirm itself": {func(s *script) {
			a, b := s.idleHandle(), s.idleHandle()
			s.useAfter(time.Hour, a)
			s.useAfter(0, b)
			s.wait(time.Second)
			s.close(a)
			s.close(b)
		}, 2 * time.Second},
		"an earlier expiry shows a lower lifetime": {func(s *script) {
			s.expire(time.Minute)
			s.expire(time.Minute)
			s.expire(10 * time.Second)
		}, 2 * time.Second},
		"so may the end of the oldest handle for any reason": {func(s *script) {
			s.expire(time.Minute)
			s.expire(time.Minute)
			h := s.Open(s.now)
			s.wait(10 * time.Second)
			s.close(h)
		}, 2 * time.Second},
		"a short lifetime lowers the bound": {func(s *script) { s.expire(500 * ms) }, 490 * ms},
		"but not to nothing":                {func(s *script) { s.expire(20 * ms) }, 100 * ms},
		"an idle handle may be closed a whole lifetime late": {func(s *script) {
			h := s.idleHandle()
			s.wait(2400 * ms)
			s.close(h)
		}, 1200 * ms},
		"that holds for a close that may be for a surplus, too": {func(s *script) {
			h := s.idleHandle()
			s.useAfter(10*ms, h)
			s.wait(2390 * ms)
			s.idleHandle()
			s.Close(h, true, s.now)
		}, 1200 * ms},
		"it rises with the proofs": {func(s *script) {
			s.expire(500 * ms)
			s.useAfter(600*ms, s.idleHandle())
		}, 600 * ms},
		"until a handle outlives the default": {func(s *script) {
			s.expire(500 * ms)
			s.expire(time.Minute)
		}, 2 * time.Second},
		"a surplus handle doesn't replace it": {func(s *script) {
			s.expire(500 * ms)
			kept, surplus := s.idleHandle(), s.idleHandle()
			s.useAfter(10*ms, surplus)
			s.close(surplus)
			s.useAfter(100*ms, kept)
		}, 490 * ms},
		"a pool with an idle limit of 0 doesn't": {func(s *script) {
			h := s.Open(s.now)
			s.wait(20 * ms)
			s.put(h)
			s.close(h)
		}, 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScript()
			c.run(s)
			require.Equal(t, c.want, s.limits().Max)
		})
	}
}

func TestExpectedLifetime(t *testing.T) {
	s := newScript()
	s.expire(time.Minute)
	require.Zero(t, s.limits().Expected, "one connection needs no jitter")
	a, b := s.idleHandle(), s.idleHandle()
	require.Equal(t, time.Minute-10*ms, s.limits().Expected)
	s.useAfter(2*time.Minute, a)
	require.Equal(t, AgeLimits{Max: 2 * time.Minute}, s.limits(), "the lifetime was raised")
	s.wait(time.Minute)
	s.close(b)
	s.close(a)
	require.Zero(t, s.limits().Expected, "they may have been idle for too long")
}

// crowdedScript returns a Set that knows of an idle limit of 2. The oldest handle and another are idle.
func crowdedScript() (s *script, oldest, other *Handle) {
	s = newScript()
	oldest = s.idleHandle()
	s.useAfter(time.Minute, oldest)
	other = s.idleHandle()
	s.close(s.idleHandle())
	return s, oldest, other
}

func TestOldestHandleKeepsItsPlace(t *testing.T) {
	s, oldest, other := crowdedScript()
	oldest.CheckOut(s.now)
	require.False(t, s.put(s.Open(s.now)), "it would leave no room for the oldest one")
	other.CheckOut(s.now)
	third := s.Open(s.now)
	require.True(t, s.put(third))
	require.False(t, s.put(other))
	require.True(t, s.put(oldest))
	require.False(t, s.put(s.Open(s.now)), "the oldest one may be in the middle of a checkout")
	require.Equal(t, time.Minute, s.limits().Max)
}

func TestHeldHandleLosesItsPlace(t *testing.T) {
	s, oldest, other := crowdedScript()
	oldest.CheckOut(s.now)
	s.wait(longUse)
	require.True(t, s.put(s.Open(s.now)))
	other.CheckOut(s.now)
	require.False(t, s.put(s.Open(s.now)), "the next oldest has it")
}

func TestMoreIdlePlacesAreNoticed(t *testing.T) {
	s, _, _ := crowdedScript()
	s.wait(limitTestInterval)
	third := s.Open(s.now)
	require.True(t, s.put(third))
	s.close(third)
	require.False(t, s.put(s.Open(s.now)), "the test has failed")

	s.wait(limitTestInterval)
	third = s.idleHandle()
	for range limitTestPasses {
		require.Equal(t, 2, s.idleLimit.count)
		s.useAfter(ms, third)
	}
	require.Equal(t, 3, s.idleLimit.count)
	require.False(t, s.Crowded())
}

func TestIdleTimeShowsNoPlaces(t *testing.T) {
	s := newScript()
	oldest := s.idleHandle()
	s.wait(time.Second)
	unused := s.idleHandle()
	s.useAfter(time.Minute, oldest)
	s.close(unused)
	require.Zero(t, s.idleLimit.count)
	require.Equal(t, AgeLimits{Max: time.Minute + time.Second}, s.limits())
}

func TestTimeInConnectProvesNoAge(t *testing.T) {
	s := newScript()
	h := s.Open(s.now)
	s.wait(time.Minute)
	h = s.Reopen(h, s.now, s.now)
	s.put(h)
	s.useAfter(3*time.Second, h)
	limits, _ := s.AgeLimits()
	require.Equal(t, AgeLimits{Max: 3 * time.Second}, limits)
	require.Equal(t, 1, s.Len())
}

func TestReopenedHandleAllowsItsOwnConn(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		inConnect, connAge time.Duration
		allowed            bool
	}{
		"opened for the handle":    {10 * ms, 5 * ms, true},
		"opened after a long wait": {time.Minute, 5 * ms, true},
		"opened before the handle": {10 * ms, 20 * ms, false},
		"unused during a wait":     {time.Minute, time.Second, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScript()
			h := s.Open(s.now)
			s.wait(c.inConnect)
			connAt := s.now - int64(c.connAge)
			h = s.Reopen(h, connAt, s.now)
			require.Equal(t, c.allowed, h.AllowsConn(connAt))
			require.False(t, h.AllowsConn(connAt-1))
		})
	}
}
