package explore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/anywriter/anywriter/simnode/explore/internal/experiment"
	"github.com/anywriter/anywriter/simnode/explore/internal/explain"
	"github.com/anywriter/anywriter/simnode/explore/internal/profile"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
	"github.com/anywriter/anywriter/simnode/explore/internal/search"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// trial is an experiment with what has come of it. Each pass of a sweep makes a new search for it, so
// that no trial keeps a database in memory. One job at a time uses it.
type trial struct {
	experiment.Experiment
	sweep *sweep
	state trialState
	// requests is the instance that is explored, and image says which state of the database it begins with.
	requests []*experiment.Request
	image    imageChoice
	profile  *profile.Profile
	replay   record.Plan

	// report is that of the search that has come furthest. findings has those of all searches.
	report   report.Report
	findings []*report.Finding
	// shown has the IDs of anomalies that had been reported before, possibly for another route.
	shown []string
	// problems says why the trial is unusable, or what has no verdict.
	problems []string

	// secrets has those of the responses in the present search. Its keys are strings.
	secrets sync.Map
}

// trialState says how far a trial is.
type trialState uint8

const (
	untried trialState = iota
	// needsNewProcess is a trial whose runs have differed on a process that had served other requests.
	needsNewProcess
	begun
	finished
	// unusable is a trial that can't be explored, and unneeded one that needn't be.
	unusable
	unneeded
)

// imageChoice is a state of the database for one or two requests.
type imageChoice uint8

const (
	beforeFirst imageChoice = iota
	// withoutFirst is the state before the second request, with the first one undone. The second may need
	// a login that came between them.
	withoutFirst
	beforeSecond
)

func newTrial(s *sweep, x experiment.Experiment) *trial {
	return &trial{Experiment: x, sweep: s, requests: x.Instances[0], profile: s.profile.ForOtherRequests()}
}

// isOpen reports whether a larger budget would try more.
func (t *trial) isOpen() bool { return t.state < finished }

// routes returns the distinct routes of the requests.
func (t *trial) routes() (routes []string) {
	for _, r := range t.requests {
		routes = appendNew(routes, r.Route)
	}
	return routes
}

// inheritProfiles takes over what is known about the trial's requests alone. It reports whether they have
// been explored. No job may be running.
func (t *trial) inheritProfiles() bool {
	if t.Kind == experiment.Alone || t.state != untried {
		return true
	}
	for _, r := range t.requests {
		switch alone := t.sweep.alone[r.First]; {
		case alone.state == unusable, len(alone.problems) > 0 && alone.profile.Restarts(): // even restarts give no verdict
			t.state = unneeded // its route has the reason
			return false
		case alone.state == untried, alone.state == needsNewProcess:
			return false
		default:
			t.profile.Learn(alone.profile)
		}
	}
	return true
}

// run makes one search. It returns only the errors that end the whole sweep.
func (t *trial) run(r *runner.Runner, d depth) error {
	defer t.secrets.Clear()
	e, err := t.search(r, d)
	t.findings = append(t.findings, e.report.Findings...)
	if e.report.PointsTried+e.report.Orders >= t.report.PointsTried+t.report.Orders && e.report.End != "" {
		t.report = e.report
	}
	switch abort := (*runner.Abort)(nil); {
	case e.ctx.Err() != nil:
		return context.Cause(e.ctx)
	case errors.As(err, &abort):
		return errors.New(t.sweep.hide(abort.Error()))
	case errors.Is(err, errNoCommonImage):
		t.state = unneeded
	case errors.Is(err, errNotRepeatable) && t.state != needsNewProcess:
		t.state = needsNewProcess
	case err != nil && e.report.End == "":
		t.state, t.problems = unusable, []string{t.describe(err)}
	default:
		if e.report.End != report.OutOfBudget { // a shorter search may not have reached them
			t.problems = nil
		}
		t.state = finished
		if e.report.End == report.OutOfBudget || d.shallow && t.Kind == experiment.Again || !d.exhaustsPool && t.Kind == experiment.Alone {
			t.state = begun
		}
		if err != nil && !errors.Is(err, errBudgetTooSmall) {
			t.problems = []string{t.describe(err)}
		}
	}
	return nil
}

// maxProblemRunes limits the reason why a request isn't explored, which may quote a page.
const maxProblemRunes = 600

func (t *trial) describe(err error) string {
	text := explain.Hide(t.sweep.hide(err.Error()), &record.Run{Secrets: t.knownSecrets()})
	return fmt.Sprintf("%.*s", maxProblemRunes, strings.Join(strings.Fields(text), " "))
}

// search explores the trial's requests on a job's service. The exploration is never nil.
func (t *trial) search(r *runner.Runner, d depth) (*exploration, error) {
	s := t.sweep
	e := &exploration{
		Config: s.Config, ctx: s.ctx, runner: r, service: r.Subject.(*runner.Service), profile: t.profile, trial: t,
		ignored: s.ignored, reported: s.reported, skipsLeakTest: !d.exhaustsPool || t.Kind != experiment.Alone,
		options: search.Options{Lag: s.Lag, NoLagAlone: true, Shallow: d.shallow, OnlyOrders: t.Kind.Copies() > 1},
	}
	e.Retry, e.Jobs, e.KeepGoing, e.Budget = t.Kind == experiment.Again, 1, true, Budget{Runs: d.runs}
	e.Progress = func(Progress) { s.runs.Add(1) }
	t.profile.NeverReconnects = s.neverReconnects.Load()
	e.service.Switch(t.profile, e.Retry)
	if t.state == needsNewProcess && s.Replay == "" {
		if err := e.service.Refresh(); err != nil {
			return e, err
		}
	}
	image, err := t.chooseImage(e)
	if err != nil {
		return e, err
	}
	sequences := slices.Clone(s.sequences)
	for i, q := range sequences {
		sequences[i].next = image.NextValue(q.Name, q.Increment)
	}
	e.report.Runs = 0
	return e, e.exploreService(sequences, t.replay)
}

// use makes an exploration send the trial's requests, from its image. It returns nil if there is no such image.
func (t *trial) use(e *exploration) (image *runner.Snapshot, err error) {
	first, last, history := t.requests[0], t.requests[len(t.requests)-1], t.sweep.history
	switch {
	case t.image == beforeFirst:
		image, err = history.At(first.Footprint.Image)
	case t.image == beforeSecond:
		image, err = history.At(last.Footprint.Image)
	case first.Footprint.End < last.Footprint.Image:
		image = history.Without(last.Footprint.Image, first.Footprint)
	}
	if image == nil {
		return nil, err
	}
	e.database, e.Programs = newServed(t.sweep.start, image), []Program{t.sender(first), t.sender(last)}[:t.Kind.Copies()]
	e.runner.SetPrograms(e.runnerPrograms())
	return image, nil
}

var errNoCommonImage = errors.New("no image suits both requests")

// chooseImage returns the state that the runs begin with. For a pair it looks for an instance and an
// image in which each request, alone, succeeds and writes.
func (t *trial) chooseImage(e *exploration) (*runner.Snapshot, error) {
	if t.Kind != experiment.Pair || t.state == begun {
		return t.use(e)
	}
	var resetErr error
	tried := false
	for _, t.requests = range t.Instances {
		for t.image = beforeFirst; t.image <= beforeSecond; t.image++ {
			image, _ := t.use(e) // a state with another schema suits no pair
			if image == nil {
				continue
			}
			ok, err := t.bothWrite(e)
			if ok || err != nil && !errors.Is(err, runner.ErrReset) {
				return image, err
			}
			resetErr, tried = cmp.Or(resetErr, err), tried || err == nil
		}
	}
	if !tried {
		return nil, cmp.Or(resetErr, runner.ErrOtherSchema)
	}
	return nil, errNoCommonImage
}

func (t *trial) bothWrite(e *exploration) (bool, error) {
	for _, number := range []int{2, 1} { // the later request is more likely to be refused
		run, err := e.execute(record.Plan{Serial: []int{number}, MayFail: true})
		if err != nil || run.Copies[number-1].Status != record.Succeeded {
			return false, err
		}
		rows, isData := run.Rows(len(run.Commits)), func(column string) bool { return !slices.Contains(t.sweep.lastUse, column) }
		if rows.OnlyRefreshes() && !slices.ContainsFunc(rows.UpdatedColumns(), isData) {
			return false, nil
		}
	}
	return true, nil
}
