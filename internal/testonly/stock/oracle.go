package stock

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/cluster"
)

// strike describes a fault that was played. Its times count from the start of the run.
type strike struct {
	// began is a time at which the primary still worked, and ended one at which it no longer did.
	began, ended time.Duration
	// silentSessions is how many sessions the program had on a lost machine.
	silentSessions int
}

// closeTime is how long the end of a session may take to reach the program. The processes of a server that shuts
// down end one by one, and a pooler passes that on.
const closeTime = 500 * time.Millisecond

// history is what one program has seen in a run.
type history struct {
	cell  Cell
	fault strike
	calls []call
	// end is when the run stopped waiting for calls.
	end time.Duration
	// stored counts the primary's rows by their IDs, after the run.
	stored map[int64]int
}

// judge returns a finding for each rule that the history breaks.
func (h history) judge() (findings []string) {
	report := func(rule string, calls []call) {
		if len(calls) == 0 {
			return
		}
		var examples strings.Builder
		for _, c := range calls[:min(len(calls), 5)] {
			fmt.Fprint(&examples, "\n\t", c)
		}
		findings = append(findings, fmt.Sprintf("%d calls %s; the fault was from %.3f to %.3f s:%s",
			len(calls), rule, h.fault.began.Seconds(), h.fault.ended.Seconds(), &examples))
	}
	report("have failed without being in flight on the failed server", h.needlessFailures())
	report(fmt.Sprint("still waited ", longestWait, " after new ones succeeded"), h.hung())
	report("are stored twice", h.where(func(c call) bool { return h.stored[c.id] > 1 }))
	report("are stored although their error denies that", h.where(func(c call) bool {
		return h.stored[c.id] > 0 && c.err != nil && cluster.OutcomeOf(c.err).SafeToRepeat()
	}))
	report("were acknowledged, and are missing", slices.DeleteFunc(h.lost(), h.isUnreplicated))
	for _, client := range clientNames {
		if _, ok := firstWriteSince(h.calls, client, h.fault.ended); !ok {
			findings = append(findings, "no write of the "+client+" has succeeded after the fault")
		}
	}
	return findings
}

func (h history) where(matches func(call) bool) []call {
	return slices.DeleteFunc(slices.Clone(h.calls), func(c call) bool { return !matches(c) })
}

func (h history) failed() []call { return h.where(func(c call) bool { return c.err != nil }) }

// needlessFailures returns the failed calls that can't have been in flight on the failed server.
func (h history) needlessFailures() (needless []call) {
	// A lost machine closes no connection, so each of its sessions can take one more call.
	silentSessions := h.fault.silentSessions
	for _, c := range h.failed() {
		switch {
		case h.cell.Fault == Drained, c.ended < h.fault.began, hasFoundNoServer(c.err):
			needless = append(needless, c)
		case h.cell.Fault != LostMachine:
			if c.began > h.fault.ended+closeTime {
				needless = append(needless, c)
			}
		case silentSessions > 0 && !h.beganAfterRecovery(c):
			silentSessions--
		default:
			needless = append(needless, c)
		}
	}
	return needless
}

// beganAfterRecovery reports whether the call's client was already writing on the new primary when the call began.
func (h history) beganAfterRecovery(c call) bool {
	recovered, ok := firstWriteSince(h.calls, c.client, h.fault.ended)
	return ok && c.began > recovered
}

// hasFoundNoServer reports whether a call has given up its wait, or was refused by a standby or by PgBouncer.
func hasFoundNoServer(err error) bool {
	refusals := []string{"SQLSTATE 25006", "query_wait_timeout", "server login has been failing"}
	return errors.Is(err, cluster.ErrNoNode) || slices.ContainsFunc(refusals, func(text string) bool { return strings.Contains(err.Error(), text) })
}

// hung returns the calls that have waited for more than longestWait while their client's writes succeeded again.
// If they never did, that is each call which hasn't returned.
func (h history) hung() (hung []call) {
	for _, client := range clientNames {
		recovered, ok := firstWriteSince(h.calls, client, h.fault.ended)
		hung = append(hung, h.where(func(c call) bool {
			return c.client == client && (c.isWaiting() || ok && c.ended > max(c.began, recovered)+longestWait)
		})...)
	}
	return hung
}

// lost returns the acknowledged writes that the primary lacks.
func (h history) lost() []call {
	return h.where(func(c call) bool { return c.isAcknowledgedWrite() && h.stored[c.id] == 0 })
}

// isUnreplicated reports whether asynchronous replication explains a lost write. A standby gets the commits in
// their order, so the write must be the old primary's, and no later one of that server may have survived.
func (h history) isUnreplicated(lost call) bool {
	return h.cell.mayLoseCommits() && lost.began < h.fault.ended && !slices.ContainsFunc(h.calls, func(c call) bool {
		return c.isAcknowledgedWrite() && h.stored[c.id] > 0 && c.began > lost.ended && c.ended < h.fault.ended
	})
}

// pause returns the longest time in which a client had no write acknowledged, and whether its writes have resumed.
func (h history) pause(client string) (longest time.Duration, resumed bool) {
	var times []time.Duration
	for _, c := range h.where(func(c call) bool { return c.client == client && c.isAcknowledgedWrite() }) {
		times = append(times, c.ended)
	}
	if _, resumed = firstWriteSince(h.calls, client, h.fault.ended); !resumed {
		times = append(times, h.end)
	}
	slices.Sort(times)
	for i := 1; i < len(times); i++ {
		longest = max(longest, times[i]-times[i-1])
	}
	return longest, resumed
}

// figures returns the figures of docs/benchmarks.md.
func (h history) figures() string {
	text := fmt.Sprintf("%d calls, %d failed, %d hung, %d lost", len(h.calls), len(h.failed()), len(h.hung()), len(h.lost()))
	for _, client := range clientNames {
		pause, resumed := h.pause(client)
		text += fmt.Sprintf("; the %s paused for %.1f s", client, pause.Seconds())
		if !resumed {
			text += " and never resumed"
		}
	}
	return text
}
