package logins

import (
	"errors"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPoolFailures(t *testing.T) {
	failure := Failure{Err: io.EOF, Seq: 7}
	refusal := SessionAwaited{Failure: failure, NoServer: true}
	for _, c := range []struct {
		name          string
		events        []Event
		login, pooler Failure
	}{
		{"a failed login is kept", []Event{LoginChecked{failure}}, failure, Failure{}},
		{"until one succeeds", []Event{LoginChecked{failure}, LoginChecked{}}, Failure{}, Failure{}},
		{"the prober's doesn't count", []Event{LoginChecked{failure}, ProberLoginChecked{Succeeded}, ConnectEnded{}}, failure, Failure{}},
		{"a pooler's refusal is kept", []Event{refusal, ConnectEnded{}}, Failure{}, failure},
		{"also if it is a denial", []Event{SessionAwaited{Failure: failure, NoServer: true, Denied: true}}, Failure{}, failure},
		{"until a session comes", []Event{refusal, SessionAwaited{}}, Failure{}, Failure{}},
		{"or the wait ends in another way", []Event{refusal, noSession}, Failure{}, Failure{}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := stateAfter(c.events...)
			require.Equal(t, c.login, s.LastFailure())
			require.Equal(t, c.pooler, s.PoolerRefusal())
		})
	}
	require.Equal(t, io.EOF, failure.For(7))
	require.NoError(t, failure.For(8), "the operation began after the login")
}

// The results follow each other at intervals of a nanosecond.
func TestProberResults(t *testing.T) {
	for _, c := range []struct {
		name         string
		results      []Result
		last         Result
		failingSince int64
	}{
		{"the first failure begins the period", []Result{Full, Denied}, Denied, start},
		{"an abandoned login changes nothing", []Result{Abandoned, Full, Abandoned}, Full, start + 1},
		{"a login to a standby is no failure", []Result{MissedPrimary}, MissedPrimary, 0},
		{"a success ends the period", []Result{Full, Succeeded}, NoLogin, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			var s State
			for i, result := range c.results {
				s = Step(s, ProberLoginChecked{result}, start+int64(i))
			}
			require.Equal(t, c.last, s.ProberResult())
			require.Equal(t, c.failingSince, s.ProberFailingSince())
		})
	}
}

func TestLoginDurations(t *testing.T) {
	for _, c := range []struct {
		name             string
		took             time.Duration
		connected        bool
		prober, expected time.Duration
	}{
		{"the prober's login counts for the pool", time.Second, true, time.Second, 2 * time.Second},
		{"not if it is slow", time.Minute, true, time.Minute, 2 * ms},
		{"nor if it has failed", time.Second, false, 0, 2 * ms},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := stateAfter(LoginTimed{Took: ms}, ProberLoginBegan{})
			require.True(t, s.ProberLoggingIn())
			s = Step(s, ProberLoginEnded{Connected: c.connected}, start+int64(c.took))
			require.False(t, s.ProberLoggingIn())
			require.Equal(t, c.prober, s.ProberDuration())
			require.Equal(t, c.expected, s.ExpectedDuration())
		})
	}
}

// A server that was found full loses its earned slots for a minute, which one lost lookup doesn't justify.
func TestFailedLookupPausesDialsButShowsNoFullServer(t *testing.T) {
	const now = 1
	err := errors.New("server misbehaving")
	s := Step(State{}, ConnectEnded{Err: err, Full: true, LookupFailed: true}, now)
	_, verdict := NextDial(s, Request{Caller: Pool}, now)
	require.Equal(t, err, verdict.Err)
	require.Zero(t, s.FoundFullAt())

	s = Step(s, ConnectEnded{Err: err, Full: true}, now)
	require.EqualValues(t, now, s.FoundFullAt())
}
