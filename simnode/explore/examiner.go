package explore

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/dedup"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/search"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// examiner judges runs, and turns suspects into findings.
type examiner struct {
	ctx       context.Context
	cfg       *Config
	executor  *executor
	reference *reference
	// report gets the findings and the harmless differences.
	report *report.Report
	// reported has the anomalies that are no longer new.
	reported *findingSet
	doubts   doubts
	// seeksDamage makes a run count as new only if it worsens a reported race.
	seeksDamage bool
	// sawCrash is set if a run has repeated a crash that is already reported.
	sawCrash bool
	// flakyRuns counts the suspects that didn't come again.
	flakyRuns int
	// waitForJobs returns when no run is in progress. It is called before the examiner
	// makes runs of its own.
	waitForJobs func()
}

// suspect is a run with its verdict. The verdict's Kind is "" if the run has no new anomaly.
type suspect struct {
	oracle.Verdict
	run *record.Run
}

// examine judges a run of the search. With KeepGoing, an order of a reported race may add to its damage.
func (x *examiner) examine(run *record.Run) error {
	err := x.reportAnomalies(run)
	mayWorsenRace := run.IsInterleaved() && len(run.Struck()) == 0 && slices.ContainsFunc(x.reported.effects, dedup.Effect.IsRace)
	if err != nil || !x.canContinue() || !mayWorsenRace {
		return err
	}
	x.seeksDamage = true
	defer func() { x.seeksDamage = false }()
	s, err := x.judge(run)
	if err != nil || !x.isFinding(s) {
		return err
	}
	x.waitForJobs()
	runs, began := x.executor.runs, time.Now()
	if s, err = x.confirm(s); err == nil && x.isFinding(s) {
		x.addOrder(s)
		x.executor.budget.refund(x.executor.runs-runs, time.Since(began))
	}
	return err
}

// reportAnomalies reports the first new anomaly of a run, or all with KeepGoing.
func (x *examiner) reportAnomalies(run *record.Run) error {
	for {
		s, err := x.judge(run)
		if err != nil || !x.isNew(s) {
			x.addHarmless(s)
			return err
		}
		x.waitForJobs()
		runs, began := x.executor.runs, time.Now()
		x.executor.phase = "confirming"
		if s, err = x.confirm(s); err != nil || s.Kind == "" {
			x.addHarmless(s)
			return err
		}
		if s.Doubt.Reason != oracle.NoDoubt {
			x.doubts.add(s)
			return nil
		}
		x.executor.phase = "shrinking"
		run = s.run // shrinking may drop a second anomaly
		if s, err = x.simplify(s); err != nil && x.voidsConfirmation(err) {
			return err
		}
		x.addFinding(s)
		x.executor.budget.refund(x.executor.runs-runs, time.Since(began))
		if err != nil || !x.canContinue() {
			return err
		}
	}
}

// simplify returns the variant of a suspect that is reported. After an error that is the last confirmed one.
func (x *examiner) simplify(confirmed suspect) (_ suspect, err error) {
	if x.cfg.Replay != "" {
		return confirmed, nil
	}
	for _, step := range []func(suspect) (suspect, error){x.shrink, x.preferLostWrite, x.withOrdinaryFaults} {
		if confirmed, err = step(confirmed); err != nil {
			break
		}
	}
	return confirmed, err
}

// voidsConfirmation reports whether an error of simplify keeps its suspect from being reported. Clean runs
// that differ make the comparisons so far doubtful, unless the credentials have expired since confirm checked them.
func (x *examiner) voidsConfirmation(err error) bool {
	return x.ctx.Err() != nil || errors.Is(err, errNotRepeatable) && !errors.Is(x.executor.checkCredentials(), errExpired)
}

// canContinue reports whether the search goes on after the findings so far. If the clean run itself
// hasn't ended properly, there is no reference for other runs.
func (x *examiner) canContinue() bool {
	f := x.report.Finding
	if f == nil || !x.cfg.KeepGoing {
		return f == nil
	}
	return len(x.report.Findings) < maxFindings && (f.Faults+f.Switches > 0 || !isSelfEvident(f.Kind))
}

// maxFindings bounds a search that keeps going, since the budget isn't charged for findings.
const maxFindings = 25

// isSelfEvident reports whether a kind of anomaly shows without any comparison.
func isSelfEvident(kind report.Kind) bool {
	return slices.Contains([]report.Kind{report.Hang, report.OpenTransaction, report.Panic, report.Crash, report.Outage}, kind)
}

// judge makes the references that the oracle asks for, and returns the first anomaly of a run that
// hasn't been reported.
func (x *examiner) judge(run *record.Run) (suspect, error) {
	if x.cfg.oracleLog != nil {
		x.cfg.oracleLog.addJudged(x.reference, run)
	}
	for {
		v, needed := x.verdict(run)
		if needed == nil {
			return suspect{v, run}, nil
		}
		x.waitForJobs()
		if _, err := x.reference.refer(*needed); err != nil {
			return suspect{}, err
		}
	}
}

func (x *examiner) verdict(run *record.Run) (_ oracle.Verdict, needed *record.Plan) {
	if x.seeksDamage {
		v, needed := x.reference.oracle.Judge(run)
		if x.reported.raceWorsenedBy(suspect{v, run}) == nil {
			v = oracle.Verdict{}
		}
		return v, needed
	}
	v, needed := x.reference.oracle.JudgeExcept(run, func(v oracle.Verdict) bool {
		isKnown := x.reported.contains(suspect{v, run})
		x.sawCrash = x.sawCrash || isKnown && v.Kind == report.Crash
		if isKnown {
			x.executor.observer.noteAnomaly(run)
		}
		return isKnown
	})
	if x.executor.observer.ignores(run, v) {
		x.reported.addIgnored(suspect{v, run})
		return oracle.Verdict{}, needed
	}
	return v, needed
}

// isOrdinary reports whether examine would accept a run without making another one.
func (x *examiner) isOrdinary(run *record.Run) bool {
	v, needed := x.verdict(run)
	return needed == nil && !x.isNew(suspect{v, run})
}

// isNew reports whether a suspect could become a finding or a note.
func (x *examiner) isNew(s suspect) bool {
	return s.Kind != "" && !x.doubts.has(s.Doubt)
}

// confirmations is how often a suspect must come again. A value that is one of two by chance then
// passes for steady in the suspect and its reference in one case of 500.
const confirmations = 4

// workerReferences is how often a worker's reference is repeated for a suspect. Its runs take seconds.
const workerReferences = 2

// confirmationsOf is 1 for an anomaly that is slow to show and has no masks to learn. An open transaction
// gets all confirmations, since it depends on when the server notices a closed connection.
func confirmationsOf(kind report.Kind) int {
	if isSelfEvident(kind) && kind != report.OpenTransaction {
		return 1
	}
	return confirmations
}

// confirm repeats a suspect and its reference, so that the masks learn what varies by now. It returns
// the last repetition, whose Kind is "" unless each has had an anomaly. A false alarm is worse than a miss.
// If another trial has confirmed the same cause, one repetition is enough.
func (x *examiner) confirm(s suspect) (_ suspect, err error) {
	isRepeat := x.reported.hasConfirmedCause(s) && !x.seeksDamage
	var fresh string        // the plan of a reference that has just been repeated
	if s.Reference != nil { // the oldest reference shows what has changed with time
		clean := record.Clean(len(x.cfg.Programs))
		if s, err = x.judgeAfter(clean, s); err != nil || s.Kind == "" {
			return s, err
		}
		fresh = clean.String()
	}
	if !isSelfEvident(s.Kind) && !isRepeat && !x.seeksDamage { // the others restart the service anyway, or have shown on a new one
		if err := x.executor.bed.refreshService(); err != nil {
			return s, err
		}
	}
	for round := 1; ; round++ {
		isFresh := round == 1 && s.Reference != nil && s.Reference.Plan.String() == fresh
		if s.Reference != nil && !isFresh && (!x.cfg.Worker || round <= workerReferences) {
			if s, err = x.judgeAfter(s.Reference.Plan, s); err != nil || s.Kind == "" {
				return s, err
			}
		}
		if plan, ok := x.reference.oracle.SerialWithSameWrites(s.run); ok && s.Reference != nil && plan.String() != s.Reference.Plan.String() {
			if s, err = x.judgeAfter(plan, s); err != nil || s.Kind == "" {
				return s, err
			}
		}
		earlier, plan := s, s.run.Again()
		plan.Locate = (isRepeat || round >= confirmationsOf(s.Kind)) && !x.cfg.Processes
		run, err := x.executor.execute(plan)
		if err != nil {
			return s, err
		}
		if run.SameCourse(earlier.run) {
			x.reference.masks.LearnResults(earlier.run, run)
		}
		s, err = x.judge(run)
		if s.Reference != nil && len(s.Damage) > 0 && !slices.Equal(s.Damage, earlier.Damage) { // the clock may have ticked since the reference
			s, err = x.judgeAfter(s.Reference.Plan, s)
		}
		if err != nil {
			return s, err
		}
		if s.Kind == "" && !run.SameCourse(earlier.run) {
			x.flakyRuns++
		}
		if s.Kind == "" {
			return s, nil
		}
		if isRepeat || round >= confirmationsOf(s.Kind) {
			return s, x.executor.checkCredentials()
		}
	}
}

// judgeAfter repeats a reference, and judges a suspect again.
func (x *examiner) judgeAfter(reference record.Plan, s suspect) (suspect, error) {
	if _, err := x.reference.refer(reference); err != nil {
		return s, err
	}
	return x.judge(s.run)
}

// shrink returns a confirmed suspect that needs as few faults and switches as it can find. It confirms
// only the simplest run, and falls back to the next simplest if that fails.
func (x *examiner) shrink(confirmed suspect) (suspect, error) {
	chain := []suspect{confirmed} // each is simpler than the one before
	for plans := search.Simpler(confirmed.run.Again()); len(plans) > 0; {
		cost := search.Cost(chain[len(chain)-1].run)
		if cost <= search.MinCost {
			break
		}
		run, err := x.executor.execute(plans[0])
		if err != nil {
			return confirmed, err
		}
		if plans = plans[1:]; search.Cost(run) >= cost {
			continue
		}
		s, err := x.judge(run)
		if err != nil {
			return confirmed, err
		}
		if x.isFinding(s) {
			chain, plans = append(chain, s), search.Simpler(run.Again())
		}
	}
	for i := len(chain) - 1; i > 0; i-- {
		s, err := x.confirm(chain[i])
		if err != nil {
			return confirmed, err
		}
		if x.isFinding(s) {
			return s, nil
		}
	}
	return confirmed, nil
}

// isFinding reports whether a suspect is reported once it is confirmed.
func (x *examiner) isFinding(s suspect) bool {
	return s.Kind != "" && s.Doubt.Reason == oracle.NoDoubt
}

// preferLostWrite cuts the connection before a write instead of after it, if only the result is wrong. The
// same unchecked error may then lose the write, which matters more.
func (x *examiner) preferLostWrite(confirmed suspect) (suspect, error) {
	plan := confirmed.run.Again()
	if confirmed.Kind != report.WrongResult || len(plan.Faults) != 1 || plan.Faults[0].Kind != record.CutAfter {
		return confirmed, nil
	}
	plan.Faults = []record.Fault{{Kind: record.CutBefore, At: plan.Faults[0].At, Ending: record.Reset}}
	return x.preferVariant(confirmed, report.LostWrite, plan)
}

// preferVariant returns the first confirmed finding of a kind that some plans give, or else the original.
func (x *examiner) preferVariant(original suspect, kind report.Kind, plans ...record.Plan) (suspect, error) {
	for _, plan := range plans {
		run, err := x.executor.execute(plan)
		if err != nil {
			return original, err
		}
		s, err := x.judge(run)
		if err == nil && s.Kind == kind {
			s, err = x.confirm(s)
		}
		if err != nil {
			return original, err
		}
		if s.Kind == kind && x.isFinding(s) {
			return s, nil
		}
	}
	return original, nil
}

// withOrdinaryFaults replaces each conflict that needs a cluster by a fault that one server has too, if
// that shows the same kind of anomaly.
func (x *examiner) withOrdinaryFaults(confirmed suspect) (_ suspect, err error) {
	for i := 0; i < len(confirmed.run.Struck()) && err == nil; i++ {
		confirmed, err = x.preferVariant(confirmed, confirmed.Kind, search.MoreOrdinary(confirmed.run, i)...)
	}
	return confirmed, err
}

// doubts has the first suspect for each reason to withhold the verdict, with the names of all.
type doubts []suspect

func (ds doubts) index(d oracle.Doubt) int {
	return slices.IndexFunc(ds, func(s suspect) bool { return s.Doubt.Reason == d.Reason })
}

// has reports whether a doubt adds nothing to the recorded ones.
func (ds doubts) has(d oracle.Doubt) bool {
	i := ds.index(d)
	return i >= 0 && !slices.ContainsFunc(d.Names, func(name string) bool { return !slices.Contains(ds[i].Doubt.Names, name) })
}

func (ds *doubts) add(s suspect) {
	i := ds.index(s.Doubt)
	if i < 0 {
		*ds = append(*ds, s)
		return
	}
	d := &(*ds)[i].Doubt
	d.Names = slices.Compact(slices.Sorted(slices.Values(slices.Concat(d.Names, s.Doubt.Names))))
}
