package explore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/anywriter/anywriter/simnode/explore/internal/experiment"
	"github.com/anywriter/anywriter/simnode/explore/internal/explain"
	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/profile"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/recorder"
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
	"github.com/anywriter/anywriter/simnode/explore/internal/search"
	"github.com/anywriter/anywriter/simnode/explore/internal/traffic"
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

// sender returns the program that sends a request. A 4xx is its result if it has got the same one in the
// recording. Any other 4xx tells the client that the work wasn't done, as an error does.
func (t *trial) sender(r *experiment.Request) Program {
	return func(ctx context.Context, c Copy) (string, error) {
		response, err := recorder.Send(ctx, c.ServiceURL, &r.Request)
		if err != nil {
			return "", err
		}
		for _, s := range response.Secrets() {
			t.secrets.Store(s, true)
		}
		switch {
		case response.Status == r.Response.Status:
		case response.Fails(), response.Status == http.StatusTooManyRequests:
			return "", errors.New(response.String())
		case response.Refuses():
			return "", &runner.Refusal{Response: response.String()}
		}
		return response.String(), nil
	}
}

// knownSecrets returns the secrets of the recording and of the responses so far. It is never nil.
func (t *trial) knownSecrets() []string {
	secrets := append([]string{}, t.sweep.secrets...)
	for s := range t.secrets.Range {
		secrets = append(secrets, s.(string))
	}
	return secrets
}

// notAsRecordedError says how a request's replay differs from its recording.
type notAsRecordedError string

func (e notAsRecordedError) Error() string {
	return "it doesn't repeat its recorded result: " + string(e) + ". It may depend on the service's memory, as a session or a cache does, or on a file"
}

func (notAsRecordedError) Unwrap() error { return errNotRepeatable }

// checkStatus returns an error unless a clean run gives the first request its recorded status.
func (t *trial) checkStatus(clean *record.Run) error {
	r, c := t.requests[0], clean.Copies[0]
	want := fmt.Sprint("HTTP ", r.Response.Status)
	got, _, _ := strings.Cut(cmp.Or(c.Result, c.Error, clean.Hang), "\n")
	switch {
	case t.Kind == experiment.Pair:
		return nil
	case !strings.HasPrefix(got, want):
		return notAsRecordedError(got + " instead of " + want)
	case len(clean.Statements) == 0:
		return notAsRecordedError("it no longer uses the database")
	case r.Footprint.Effects > 0 && len(clean.Commits) == 0:
		return notAsRecordedError("it no longer writes")
	default:
		return nil
	}
}

// checkResult returns an error unless a clean run gives the first request its recorded result, apart from
// what the masks have seen to vary.
func (t *trial) checkResult(masks *mask.Masks, clean *record.Run) error {
	recorded := t.requests[0].Response
	if t.Kind != experiment.Alone || recorded.Body == traffic.Uncompared {
		return nil
	}
	resultOf := func(text string) mask.Outcome { return mask.Outcome{Results: map[int]string{1: text}} }
	masked, want := masks.Repeats(resultOf(clean.Copies[0].Result), resultOf(recorded.String())).MaskedResults(1)
	if !traffic.Resembles(masked, want) && !traffic.Resembles(clean.Copies[0].Result, recorded.String()) {
		return notAsRecordedError("the response has another body or location")
	}
	return nil
}

// ignores reports whether an anomaly isn't what the trial looks for. Unless clients are known to retry,
// a retry only has to finish the work.
func (t *trial) ignores(run *record.Run, v oracle.Verdict) bool {
	if isSameRefusal(run, v) || t.Kind == experiment.Again && t.onlyLosesSession(v) {
		return true
	}
	retried := run.Copies[0].ResultIgnored
	return t.Kind == experiment.Again && !isSelfEvident(v.Kind) && (!retried || !t.sweep.Retry && v.Kind != report.HalfDone && v.Kind != report.LostWrite)
}

// onlyLosesSession reports whether a run differs only in the table from which the request deletes its own
// cookie, as a change of password does. A new login repairs that.
func (t *trial) onlyLosesSession(v oracle.Verdict) bool {
	cookies := (&traffic.Request{Header: map[string][]string{"Cookie": t.requests[0].Request.Header["Cookie"]}}).Secrets()
	tables := oracle.Tables(oracle.Changes(v.Difference))
	return v.Reference != nil && len(tables) == 1 && slices.ContainsFunc(v.Reference.Statements, func(st record.Statement) bool {
		return strings.HasPrefix(st.Tag, "DELETE") && record.Mentions(st.SQL, tables...) &&
			slices.ContainsFunc(record.ConditionValues(st.SQL, st.Args), func(value string) bool { return slices.Contains(cookies, value) })
	})
}

// isSameRefusal reports whether a run differs only in the wording of a 4xx, as when a constraint takes the
// place of a check.
func isSameRefusal(run *record.Run, v oracle.Verdict) bool {
	return len(v.Difference.Results) > 0 && !v.Difference.InRows() && !slices.ContainsFunc(v.Difference.Results, func(number int) bool {
		return !run.Copies[number-1].HasStatus4xx()
	})
}

// noteAnomaly takes a run whose anomaly has been reported.
func (t *trial) noteAnomaly(id string, run *record.Run) {
	t.shown = appendNew(t.shown, id)
	if run.Crashed() && len(run.Plan.Faults) == 1 {
		t.sweep.fatal.Store(run.Plan.Faults[0], true)
	}
}

// isKnownFatal reports whether the fault of a plan has ended the service before.
func (t *trial) isKnownFatal(plan record.Plan) bool {
	return slices.ContainsFunc(plan.Faults, func(f record.Fault) bool {
		_, known := t.sweep.fatal.Load(f)
		return known
	})
}

// noteFinding names the trial's requests in a finding, and spares later runs the wait for the same outage.
func (t *trial) noteFinding(f *report.Finding, run *record.Run) {
	if f.Kind == report.Outage && run.LostConnection() {
		t.profile.NeverReconnects = true
		t.sweep.neverReconnects.Store(true)
	}
	for _, r := range t.requests {
		f.Requests = append(f.Requests, t.sweep.hide(explain.Hide(r.Request.Method+" "+r.Request.Path(), run)))
	}
	f.Token, f.ID = experiment.Token(t.Kind, t.requests, f.Token), t.sweep.hide(f.ID)
}

// annotate adds to a run what only the trial knows.
func (t *trial) annotate(run *record.Run) {
	run.Secrets = t.knownSecrets()
	for i := range run.Copies {
		run.Copies[i].Route = t.requests[min(i, len(t.requests)-1)].Route
	}
}

// hasVerdict reports whether a trial has a finding, or has judged all the faults that it has tried.
func (t *trial) hasVerdict() bool {
	return len(t.findings) > 0 || t.Kind == experiment.Alone && t.report.PointsTried > 0 && len(t.problems) == 0
}

// orders counts the orders that a trial has tried.
func (t *trial) orders() int {
	if t.Kind.Copies() == 1 {
		return 0
	}
	return t.report.Orders
}

// addTo adds the trial's results to one of its routes. reported has the findings of the report.
func (t *trial) addTo(route *report.Route, reported []*report.Finding) {
	route.Points, route.PointsTried, route.Orders = route.Points+t.report.Points, route.PointsTried+t.report.PointsTried, route.Orders+t.orders()
	switch {
	case t.Kind == experiment.Alone && t.report.PointsTried+len(t.findings) > 0:
		route.Explored++
	case t.Kind == experiment.Pair && t.orders() > 0:
		route.Pairs++
	}
	if t.isOpen() {
		route.Left = appendNew(route.Left, t.Kind.String())
	}
	for _, problem := range t.problems {
		if t.Kind == experiment.Pair {
			problem = "in the pair " + t.sweep.hide(strings.Join(t.routes(), " and ")) + ", " + problem
		}
		route.NotExplored = appendNew(route.NotExplored, problem)
	}
	for i, f := range reported {
		if slices.Contains(t.findings, f) || t.Kind != experiment.Pair && slices.Contains(t.shown, f.ID) {
			route.Findings = append(route.Findings, i+1)
		}
	}
	slices.Sort(route.Findings)
	route.Findings = slices.Compact(route.Findings)
}
