package health

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"pgregory.net/rapid"
)

// at is one event at a time after the start of a script.
type at struct {
	after time.Duration
	event nodeEvent
}

func ev(after time.Duration, k Kind) at    { return at{after, nodeEvent{Kind: k}} }
func probe(after time.Duration, k Kind) at { return at{after, nodeEvent{Kind: k, Probe: true}} }
func alive(after time.Duration, k Kind) at { return at{after, nodeEvent{Kind: k, Alive: true}} }
func short(after time.Duration, k Kind) at { return at{after, nodeEvent{Kind: k, Short: true}} }
func alone(after time.Duration, k Kind) at { return at{after, nodeEvent{Kind: k, Alone: true}} }
func gone(after time.Duration) at {
	return at{after, nodeEvent{Kind: EventReset, Probe: true, Alive: true}}
}

func (a at) apply(m stateMachine) (stateMachine, []sideEffect) {
	return transition(m, a.event, start.Add(a.after))
}

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

const ms = time.Millisecond

func TestStep(t *testing.T) {
	up := []at{ev(0, EventProbeOK)}
	down := append(up, ev(10*ms, eventFrozen))
	for name, c := range map[string]struct {
		script  []at
		state   State
		reason  Reason
		actions []sideEffect // of the last event
	}{
		"first answer":                  {up, Up, ReasonNone, []sideEffect{actionAllow}},
		"second answer":                 {append(up, ev(ms, EventProbeOK)), Up, ReasonNone, nil},
		"unknown and refused":           {[]at{ev(0, EventRefused)}, Down, ReasonRefused, []sideEffect{actionCut}},
		"unknown and failed":            {[]at{ev(0, EventProbeFailed)}, Down, ReasonProbeFailed, nil},
		"unknown and timed out":         {[]at{ev(0, EventProbeTimeout)}, Down, ReasonLate, nil},
		"unknown and not ready":         {[]at{ev(0, EventNotReady)}, Down, ReasonNotReady, nil},
		"unknown and hung up on":        {[]at{probe(0, EventReset)}, Down, ReasonReset, []sideEffect{actionCut}},
		"unknown and frozen":            {[]at{ev(0, eventFrozen)}, Down, ReasonFrozen, []sideEffect{actionCut}},
		"unknown and late":              {[]at{ev(0, eventLate)}, Unknown, ReasonNone, nil},
		"late":                          {append(up, ev(ms, eventLate)), Suspect, ReasonLate, nil},
		"late, answered":                {append(up, ev(ms, eventLate), ev(2*ms, EventProbeOK)), Up, ReasonNone, nil},
		"frozen":                        {down, Down, ReasonFrozen, []sideEffect{actionCut}},
		"frozen twice cuts once":        {append(down, ev(11*ms, eventFrozen)), Down, ReasonFrozen, nil},
		"refused once":                  {append(up, ev(ms, EventRefused)), Suspect, ReasonRefused, []sideEffect{actionProbe}},
		"refused twice":                 {append(up, ev(ms, EventRefused), ev(2*ms, EventRefused)), Down, ReasonRefused, []sideEffect{actionCut}},
		"refused twice, far apart":      {append(up, ev(ms, EventRefused), ev(1500*ms, EventRefused)), Suspect, ReasonRefused, []sideEffect{actionProbe}},
		"refused twice, but alive":      {append(up, ev(ms, EventRefused), alive(2*ms, EventRefused)), Suspect, ReasonRefused, []sideEffect{actionProbe}},
		"refused, answered, refused":    {append(up, ev(ms, EventRefused), ev(2*ms, EventProbeOK), ev(3*ms, EventRefused)), Suspect, ReasonRefused, []sideEffect{actionProbe}},
		"broken":                        {append(up, ev(ms, EventReset)), Suspect, ReasonReset, []sideEffect{actionProbe}},
		"broken, but alive":             {append(up, alive(ms, EventReset)), Up, ReasonNone, nil},
		"broken, then refused":          {append(up, ev(ms, EventReset), ev(2*ms, EventRefused)), Down, ReasonRefused, []sideEffect{actionCut}},
		"broken, much later refused":    {append(up, ev(ms, EventReset), ev(2000*ms, EventRefused)), Suspect, ReasonReset, []sideEffect{actionProbe}},
		"accepts and hangs up":          {append(up, probe(ms, EventReset), probe(2*ms, EventReset), probe(3*ms, EventReset)), Down, ReasonReset, []sideEffect{actionCut}},
		"hangs up after the login":      {[]at{gone(0), gone(ms), gone(2 * ms)}, Down, ReasonHangsUp, nil},
		"hangs up twice":                {append(up, gone(ms), gone(2*ms)), Up, ReasonNone, nil},
		"hangs up, answers, hangs up":   {append(up, gone(ms), gone(2*ms), ev(3*ms, EventProbeOK), gone(4*ms)), Up, ReasonNone, nil},
		"comes to hang up":              {append(up, gone(ms), gone(2*ms), gone(3*ms)), Down, ReasonHangsUp, nil},
		"down, hangs up":                {append(down, gone(20*ms)), Down, ReasonHangsUp, nil},
		"busy":                          {append(up, ev(ms, eventLate), ev(2*ms, eventBusy)), Suspect, ReasonBusy, nil},
		"busy and late":                 {append(up, ev(ms, eventBusy), ev(2*ms, eventLate)), Suspect, ReasonBusy, nil},
		"busy, answers":                 {append(up, ev(ms, eventBusy), ev(2*ms, EventProbeOK)), Up, ReasonNone, nil},
		"busy, frozen":                  {append(up, ev(ms, eventBusy), ev(2*ms, eventFrozen)), Down, ReasonFrozen, []sideEffect{actionCut}},
		"unknown and busy":              {[]at{ev(0, eventBusy)}, Unknown, ReasonNone, nil},
		"slow to log in":                {[]at{ev(0, EventProbeTimeout), ev(ms, EventProbeOK)}, Up, ReasonNone, []sideEffect{actionAllow}},
		"unknown, no server":            {[]at{ev(0, EventNoServer)}, Down, ReasonNoServer, nil},
		"no server":                     {append(up, ev(ms, EventNoServer), ev(2*ms, EventNoServer)), Suspect, ReasonNoServer, nil},
		"no server for long":            {append(up, ev(ms, EventNoServer), ev(2*ms, EventNoServer), ev(3*ms, EventNoServer)), Down, ReasonNoServer, nil},
		"no server, only node":          {append(up, ev(ms, EventNoServer), ev(2*ms, EventNoServer), alone(3*ms, EventNoServer)), Suspect, ReasonNoServer, nil},
		"no server, becomes only node":  {append(up, ev(ms, EventNoServer), ev(2*ms, EventNoServer), ev(3*ms, EventNoServer), alone(4*ms, EventNoServer)), Suspect, ReasonNoServer, nil},
		"users' broken connections":     {append(up, ev(ms, EventReset), ev(2*ms, EventReset), ev(3*ms, EventReset)), Suspect, ReasonReset, []sideEffect{actionProbe}},
		"dial without answer":           {append(up, ev(ms, EventDialTimeout)), Suspect, ReasonLate, []sideEffect{actionProbe}},
		"probe failed":                  {append(up, ev(ms, EventProbeFailed)), Suspect, ReasonProbeFailed, nil},
		"three probes failed":           {append(up, ev(ms, EventProbeFailed), ev(2*ms, EventProbeFailed), ev(3*ms, EventProbeFailed)), Down, ReasonProbeFailed, nil},
		"not ready":                     {append(up, ev(ms, EventNotReady)), Suspect, ReasonNotReady, nil},
		"not ready twice":               {append(up, ev(ms, EventNotReady), ev(2*ms, EventNotReady)), Down, ReasonNotReady, nil},
		"full is healthy":               {append(up, ev(ms, EventFull)), Up, ReasonNone, nil},
		"probe aborted, but alive":      {append(up, alive(ms, EventProbeTimeout)), Up, ReasonNone, nil},
		"probe aborted":                 {append(up, ev(ms, EventProbeTimeout)), Suspect, ReasonLate, []sideEffect{actionProbe}},
		"one 57P01":                     {append(up, ev(ms, EventDrain)), Up, ReasonNone, []sideEffect{actionProbe}},
		"two 57P01 far apart":           {append(up, ev(ms, EventDrain), ev(1002*ms, EventDrain)), Up, ReasonNone, []sideEffect{actionProbe}},
		"two 57P01 and an answer":       {append(up, ev(ms, EventDrain), ev(2*ms, EventProbeOK), ev(3*ms, EventDrain)), Draining, ReasonDraining, []sideEffect{actionProbe}},
		"draining":                      {append(up, ev(ms, EventDrain), ev(ms, EventDrain)), Draining, ReasonDraining, []sideEffect{actionProbe}},
		"draining, answers early":       {append(up, ev(ms, EventDrain), ev(ms, EventDrain), ev(2*ms, EventProbeOK), ev(3*ms, EventProbeOK)), Draining, ReasonDraining, nil},
		"draining, answers on":          {append(up, ev(ms, EventDrain), ev(ms, EventDrain), ev(2*ms, EventProbeOK), ev(600*ms, EventProbeOK)), Up, ReasonNone, nil},
		"draining, only node":           {append(up, ev(ms, EventDrain), ev(ms, EventDrain), alone(2*ms, EventProbeOK)), Up, ReasonNone, nil},
		"draining, refused":             {append(up, ev(ms, EventDrain), ev(ms, EventDrain), ev(2*ms, EventRefused)), Down, ReasonRefused, []sideEffect{actionCut}},
		"draining, silent":              {append(up, ev(ms, EventDrain), ev(ms, EventDrain), ev(2*ms, EventProbeTimeout)), Down, ReasonDraining, []sideEffect{actionCut}},
		"draining, hangs up":            {append(up, ev(ms, EventDrain), ev(ms, EventDrain), probe(2*ms, EventReset), probe(3*ms, EventReset)), Draining, ReasonDraining, []sideEffect{actionProbe}},
		"draining, hangs up for good":   {append(up, ev(ms, EventDrain), ev(ms, EventDrain), probe(2*ms, EventReset), probe(3*ms, EventReset), probe(4*ms, EventReset)), Down, ReasonReset, []sideEffect{actionCut}},
		"breaker opens":                 {append(up, ev(ms, eventBreakerOpen)), Suspect, ReasonBreaker, []sideEffect{actionProbe}},
		"breaker open, probe answered":  {append(up, ev(ms, eventBreakerOpen), ev(2*ms, EventProbeOK)), Suspect, ReasonBreaker, nil},
		"breaker opens and closes":      {append(up, ev(ms, eventBreakerOpen), ev(2*ms, eventBreakerClosed)), Up, ReasonNone, nil},
		"breaker closes while late":     {append(up, ev(ms, eventLate), ev(2*ms, eventBreakerOpen), ev(3*ms, eventBreakerClosed)), Suspect, ReasonLate, nil},
		"down answers once":             {append(down, ev(20*ms, EventProbeOK)), Down, ReasonFrozen, nil},
		"down answers twice":            {append(down, ev(20*ms, EventProbeOK), ev(30*ms, EventProbeOK)), Recovering, ReasonRecovered, []sideEffect{actionForget, actionAllow}},
		"down, answers interrupted":     {append(down, ev(20*ms, EventProbeOK), ev(25*ms, EventRefused), ev(30*ms, EventProbeOK)), Down, ReasonFrozen, nil},
		"down, only node":               {append(down, alone(20*ms, EventProbeOK)), Recovering, ReasonRecovered, []sideEffect{actionForget, actionAllow}},
		"down, needed, answers once":    {append(down, short(20*ms, EventProbeOK)), Down, ReasonFrozen, nil},
		"down drains":                   {append(down, ev(20*ms, EventDrain)), Down, ReasonFrozen, nil},
		"recovering":                    {append(down, ev(20*ms, EventProbeOK), ev(30*ms, EventProbeOK), ev(40*ms, EventProbeOK)), Recovering, ReasonRecovered, nil},
		"ramp ends":                     {append(down, ev(20*ms, EventProbeOK), ev(30*ms, EventProbeOK), ev(3030*ms, eventRampEnd)), Up, ReasonNone, nil},
		"recovering, late, answers":     {append(down, ev(20*ms, EventProbeOK), ev(30*ms, EventProbeOK), ev(40*ms, eventLate), ev(50*ms, EventProbeOK)), Recovering, ReasonRecovered, nil},
		"recovering, late for the ramp": {append(down, ev(20*ms, EventProbeOK), ev(30*ms, EventProbeOK), ev(40*ms, eventLate), ev(3050*ms, EventProbeOK)), Up, ReasonNone, nil},
		"another role":                  {append(up, ev(ms, EventRole)), Up, ReasonNone, []sideEffect{actionProbe}},
		"an answer, down":               {append(down, ev(20*ms, EventAnswered)), Down, ReasonFrozen, []sideEffect{actionProbe}},
		"another role, down":            {append(down, ev(20*ms, EventRole)), Down, ReasonFrozen, nil},
		"ramp end while up":             {append(up, ev(ms, eventRampEnd)), Up, ReasonNone, nil},
		"nothing":                       {append(up, ev(ms, EventNone)), Up, ReasonNone, nil},
	} {
		t.Run(name, func(t *testing.T) {
			var m stateMachine
			var actions []sideEffect
			for _, a := range c.script {
				m, actions = a.apply(m)
			}
			assert.Equal(t, c.state, m.State)
			assert.Equal(t, c.reason, m.Reason)
			assert.Equal(t, c.actions, actions)
		})
	}
}

func TestEjectionTimeGrowsAndResets(t *testing.T) {
	m, now := stateMachine{}, start
	step := func(k Kind, after time.Duration) {
		now = now.Add(after)
		m, _ = transition(m, nodeEvent{Kind: k}, now)
	}
	back := func() time.Duration {
		fell := now
		for m.State != Recovering {
			step(EventProbeOK, 10*ms)
		}
		return now.Sub(fell)
	}
	step(EventProbeOK, 0)
	var delays []time.Duration
	for range 7 {
		step(eventFrozen, 100*ms)
		delays = append(delays, back())
	}
	assert.Equal(t, []time.Duration{20 * ms, 510 * ms, 1010 * ms, 2010 * ms, 4010 * ms, 4010 * ms, 4010 * ms}, delays)
	step(eventFrozen, ejectionResetAfter)
	assert.Equal(t, 20*ms, back(), "ten good seconds are a clean record")
}

// TestStepInvariants feeds random events.
func TestStepInvariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m, now, cut := stateMachine{}, start, false
		for range rapid.IntRange(1, 60).Draw(t, "events") {
			now = now.Add(time.Duration(rapid.IntRange(0, 1500).Draw(t, "gap")) * ms)
			e := nodeEvent{
				Kind:  Kind(rapid.IntRange(0, int(EventNoServer)).Draw(t, "kind")),
				Alive: rapid.Bool().Draw(t, "alive"), Alone: rapid.Bool().Draw(t, "alone"), Probe: rapid.Bool().Draw(t, "probe"),
			}
			before := m
			var actions []sideEffect
			m, actions = transition(m, e, now)
			back := m.State == Recovering || m.State == Up && !before.hasServed()
			onlyNode := e.Kind == EventNoServer && e.Alone && m.State == Suspect
			if before.State == Down && m.State != Down && (e.Kind != EventProbeOK || !back) && !onlyNode {
				t.Fatalf("left Down by %v for %v", e.Kind, m.State)
			}
			if e.Kind == eventFrozen && m.State != Down {
				t.Fatalf("frozen, but %v", m.State)
			}
			if e.Alive && e.Kind != eventFrozen && m.State == Down && before.State != Down &&
				(e.Kind == EventRefused || e.Kind == EventReset && m.Reason != ReasonHangsUp) {
				t.Fatalf("a live node went Down by %v", e.Kind)
			}
			if m.State != before.State && !m.Since.Equal(now) {
				t.Fatal("Since isn't the time of the change")
			}
			cut = cut && m.State == Down
			for _, a := range actions {
				if a == actionCut && (m.State != Down || cut) {
					t.Fatalf("cut on %v → %v, cut before: %v", before.State, m.State, cut)
				}
				cut = cut || a == actionCut
			}
			if e.Kind == eventFrozen && !cut {
				t.Fatalf("frozen, and not cut")
			}
		}
	})
}

func TestNames(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{Recovering.String(), "Recovering"},
		{State(99).String(), "Unknown"},
		{ReasonFrozen.String(), "frozen"},
		{Reason(99).String(), "none"},
		{eventRampEnd.String(), "RampEnd"},
		{EventRole.String(), "Role"},
		{EventNoServer.String(), "NoServer"},
		{ReasonNoServer.String(), "a pooler without a server"},
		{judgedBusy.String(), "Busy"},
		{livenessLost.String(), "Lost"},
		{livenessResult(99).String(), "Unknown"},
		{Kind(99).String(), "None"},
		{actionForget.String(), "Forget"},
		{sideEffect(99).String(), "None"},
		{judgedFrozen.String(), "Frozen"},
		{judgement(99).String(), "Wait"},
		{BreakerOpen.String(), "open"},
		{BreakerState(99).String(), "closed"},
	} {
		assert.Equal(t, c.want, c.got)
	}
}
