package explore

import (
	"fmt"
	"slices"

	"github.com/anywriter/anywriter/simnode/explore/internal/explain"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/search"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// examine judges a run of the search, and reports whether it has made a finding of it.
func (e *exploration) examine(run *record.Run) (found bool, err error) {
	v, err := e.judge(run)
	if err != nil || v.Kind == "" || e.staleNoted && e.onlyOnLaggingCluster(run, v) {
		return false, err
	}
	e.phase = "confirming"
	needsLag := e.onlyOnLaggingCluster(run, v)
	if run, v, err = e.confirm(run); err != nil || v.Kind == "" {
		return false, err
	}
	if len(run.Struck()) > 0 && needsLag || e.onlyOnLaggingCluster(run, v) {
		e.staleNoted = true
		e.report.Notes = append(e.report.Notes, fmt.Sprintf("If a node that lags answers %q, the program goes wrong. With %s that is a finding.",
			explain.Short(run.Struck()[0].SQL), e.option("Lag", "--lag")))
		return false, nil
	}
	e.phase = "shrinking"
	if run, v, err = e.shrink(run, v); err == nil {
		e.found(run, v)
	}
	return err == nil, err
}

// onlyOnLaggingCluster reports whether a stale read needs the user's word to count. One server, or a
// session that stays on its node, never gives one; and a stale result alone is often accepted.
func (e *exploration) onlyOnLaggingCluster(run *record.Run, v oracle.Verdict) bool {
	struck := run.Struck()
	if e.Lag || len(struck) == 0 || struck[0].Fault != record.Lag {
		return false
	}
	return !struck[0].Elsewhere || len(v.Difference.Extra)+len(v.Difference.Missing) == 0
}

func (e *exploration) found(run *record.Run, v oracle.Verdict) {
	f := explain.Finding(run, v, e.masks.Ranges)
	f.Replay = e.ReplayLine(f.Token)
	e.report.Finding = f
}

// judge makes the references that the oracle asks for, and returns its verdict.
func (e *exploration) judge(run *record.Run) (oracle.Verdict, error) {
	for {
		v, needed := e.oracle.Judge(run)
		if needed == nil {
			return v, nil
		}
		if _, err := e.refer(*needed); err != nil {
			return v, err
		}
	}
}

// confirmations is how often a suspect must come again. A value that is one of two by chance then
// passes for steady in the suspect and its reference in one case of 500.
const confirmations = 4

// confirm repeats a run and its reference, so that the masks learn what varies by now, and returns
// the verdict that holds each time. A false alarm is worse than a miss.
func (e *exploration) confirm(run *record.Run) (*record.Run, oracle.Verdict, error) {
	v, err := e.judge(run)
	rounds := confirmations
	if v.Kind == report.Hang || v.Kind == report.OpenTransaction { // each waits, and has no masks to learn
		rounds = 1
	}
	if err == nil && v.Reference != nil { // the oldest reference shows what has changed with time
		_, err = e.refer(record.Clean(len(e.Programs)))
	}
	for ; rounds > 0 && v.Kind != "" && err == nil; rounds-- {
		if v.Reference != nil {
			if _, err := e.refer(v.Reference.Plan); err != nil {
				return nil, v, err
			}
		}
		if v, err = e.judge(run); err != nil || v.Kind == "" {
			return run, v, err
		}
		earlier := run
		if run, err = e.execute(run.Again()); err != nil {
			return nil, v, err
		}
		if run.SameCourse(earlier) {
			e.masks.LearnResults(earlier, run)
		}
		if v, err = e.judge(run); err == nil && v.Kind == "" && !run.SameCourse(earlier) {
			e.flakyRuns++
		}
	}
	return run, v, err
}

// shrink returns a run with an anomaly that needs as few faults and switches as it can find.
func (e *exploration) shrink(run *record.Run, v oracle.Verdict) (*record.Run, oracle.Verdict, error) {
	cost := func(r *record.Run) int { return len(r.Struck()) + r.Switches() }
	plans := search.Simpler(run.Again())
	for len(plans) > 0 && cost(run) > 1 {
		simpler, err := e.execute(plans[0])
		if plans = slices.Delete(plans, 0, 1); err == nil && cost(simpler) >= cost(run) {
			continue
		}
		var verdict oracle.Verdict
		if err == nil {
			simpler, verdict, err = e.confirm(simpler)
		}
		if err != nil {
			return nil, v, err
		}
		if verdict.Kind != "" && !e.onlyOnLaggingCluster(simpler, verdict) {
			run, v, plans = simpler, verdict, search.Simpler(simpler.Again())
		}
	}
	return run, v, nil
}
