package explore

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/anywriter/anywriter/simnode/explore/internal/experiment"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/recorder"
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
	"github.com/anywriter/anywriter/simnode/explore/internal/traffic"
)

// sender sends one recorded request from one state of the database, and tells its failures from its results.
// If a response is new and reports no error in a known way, the sender learns what a failure looks like
// from runs in which all statements fail. Only send may be called concurrently.
type sender struct {
	request *experiment.Request
	// models has the requests whose recorded responses show what a success looks like. That is request itself.
	// If it was refused, they are the successes of its route, so the same responses are failures for all of them.
	models  []*experiment.Request
	pattern *regexp.Regexp // may be nil
	// sawResponse takes each response, for its secrets.
	sawResponse func(traffic.Response)

	// success has the features of the models' responses and of the first undisturbed one, unless that is a
	// refusal. It is nil until that run.
	success traffic.Features
	// unstored has the statements of that run up to its first commit of data. firstQuery and firstWrite are
	// among them. For a request that only reads, firstWrite is its last query.
	unstored               []record.Point
	firstQuery, firstWrite record.Point
	// tried has the faults that have been learned from.
	tried map[record.Fault]bool

	mu    sync.Mutex
	forms []traffic.FailureForm
	// taken has the responses that have matched a form since the last call of takeLearned.
	taken []record.LearnedFailure
}

// send is a Program. A refusal is its result if the recording has the same one. Any other refusal tells the
// client that the work wasn't done, as an error does.
func (s *sender) send(ctx context.Context, c Copy) (string, error) {
	response, err := recorder.Send(ctx, c.ServiceURL, &s.request.Request)
	if err != nil {
		return "", err
	}
	s.sawResponse(response)
	if response.MarkError(s.pattern); !response.Refuses() && !response.Fails() && s.isLearnedFailure(response.String()) {
		s.noteTaken(response.String())
		response.Error.Text = response.Body + "\n"
	}
	switch recorded := s.request.Response; {
	case response.StatusText() == recorded.StatusText() && traffic.Resembles(response.Error.Text, recorded.Error.Text):
	case response.Fails(), response.Status == http.StatusTooManyRequests, response.Error.IsPartial:
		return "", errors.New(response.String())
	case response.Refuses():
		return "", &runner.Refusal{Response: response.String()}
	}
	return response.String(), nil
}

func (s *sender) noteTaken(response string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.taken = append(s.taken, record.LearnedFailure{Route: s.request.Route, Outline: traffic.Outline(response, s.success), Response: response})
}

// takeLearned returns the responses that have counted as learned failures since its last call.
func (s *sender) takeLearned() (taken []record.LearnedFailure) {
	s.mu.Lock()
	defer s.mu.Unlock()
	taken, s.taken = s.taken, nil
	return taken
}

func (s *sender) isLearnedFailure(response string) bool {
	s.mu.Lock()
	forms := s.forms
	s.mu.Unlock()
	if forms == nil {
		return false
	}
	features := traffic.FeaturesOf(response)
	return slices.ContainsFunc(forms, func(form traffic.FailureForm) bool { return form.Matches(features) })
}

// learn looks at the response that a copy has got in a run. It reports whether that has turned out to be
// a failure.
func (s *sender) learn(e *executor, run *record.Run, number int) (isFailure bool, err error) {
	c := run.Copies[number-1]
	if c.Status != record.Succeeded || s.models == nil || run.Hang != "" {
		return false, nil
	}
	if run.Plan.IsSerial() && run.Plan.Serial[0] == number {
		if s.success == nil {
			s.noteSuccess(run, number)
		}
		return false, nil
	}
	if s.success == nil || s.isRefusal(c.Result) || len(traffic.FeaturesOf(c.Result).Beyond(s.success)) == 0 {
		return false, nil
	}
	for _, fault := range s.faultsToLearnFrom(run, number) {
		if s.tried[fault] {
			continue
		}
		s.tried[fault] = true
		if err := s.learnFrom(e, fault); err != nil {
			return false, err
		}
		// Without a fault, the run may become a reference, so nothing may be left to learn for it.
		if len(run.Plan.Faults) > 0 && s.isLearnedFailure(c.Result) {
			break
		}
	}
	return s.isLearnedFailure(c.Result), nil
}

// noteSuccess takes a run in which a copy has come first, and has met no fault.
func (s *sender) noteSuccess(run *record.Run, number int) {
	end, transaction := len(run.Statements), -1
	if i := slices.IndexFunc(run.Commits, func(c record.Commit) bool { return c.Copy == number && !c.Rows.OnlyRefreshes() }); i >= 0 {
		end, transaction = run.Commits[i].Statements, run.Commits[i].Transaction
	}
	var queries, writes []record.Point
	s.unstored = nil
	for _, st := range run.Statements[:min(end, len(run.Statements))] {
		if st.At.Copy != number {
			continue
		}
		if s.unstored = append(s.unstored, st.At); st.UsesData() && !st.CatalogOnly {
			queries = append(queries, st.At)
		}
		if st.Role == record.Works && st.Transaction == transaction {
			writes = append(writes, st.At)
		}
	}
	if queries == nil {
		return
	}
	s.firstQuery, s.firstWrite = queries[0], append(writes, queries[len(queries)-1])[0]
	s.success, s.tried = traffic.Features{}, map[record.Fault]bool{}
	if result := run.Copies[number-1].Result; !s.isRefusal(result) {
		s.success = traffic.FeaturesOf(result)
	}
	for _, model := range s.models {
		maps.Copy(s.success, traffic.FeaturesOf(model.Response.String()))
	}
}

// isRefusal reports whether a result of send is the refusal that the recording has.
func (s *sender) isRefusal(result string) bool {
	return s.request.Response.Refuses() && strings.HasPrefix(result, s.request.Response.StatusText())
}

// faultsToLearnFrom returns faults after which nothing may be stored. The handler and the authentication may
// fail with different responses, and an error's text varies with the fault, so those of the run come too.
func (s *sender) faultsToLearnFrom(run *record.Run, number int) []record.Fault {
	faults := []record.Fault{{Kind: record.Timeout, At: s.firstWrite}, {Kind: record.Timeout, At: s.firstQuery}}
	for _, st := range run.StatementsOf(number) {
		fault := record.Fault{Kind: st.Fault, At: st.At, Ending: st.Ending}
		if st.Fault == record.NoFault || st.Fault == record.Lag {
			continue
		}
		if fault.At.Copy = s.firstWrite.Copy; !slices.Contains(s.unstored, fault.At) {
			fault.At = s.firstWrite
		}
		before := fault
		switch st.Fault {
		case record.CutAfter, record.CutWithin:
			before.Kind = record.CutBefore
		case record.UnavailableAfter:
			before.Kind = record.Unavailable
		}
		faults = append(faults, before, fault)
	}
	return faults
}

// learnFrom makes all statements fail, from that of a fault on. It does so twice, to leave out what is random.
func (s *sender) learnFrom(e *executor, fault record.Fault) error {
	var responses []traffic.Features
	leavesWork := s.models[0].Footprint.Effects > 0
	for range 2 {
		run, err := failFrom(e, fault)
		if err != nil {
			return err
		}
		s.takeLearned() // the run isn't judged
		c := run.Copies[fault.At.Copy-1]
		if c.Status != record.Succeeded || s.isRefusal(c.Result) {
			return nil
		}
		response := traffic.FeaturesOf(c.Result)
		if len(run.Struck()) == 0 || !run.Rows(len(run.Commits)).OnlyRefreshes() || len(response.Beyond(s.success)) == 0 {
			return nil
		}
		responses = append(responses, response)
		leavesWork = leavesWork || fault.At != s.firstWrite && len(run.Struck()) == 1 // it has left later queries out
	}
	if form, ok := traffic.NewFailureForm(s.success, responses[0], responses[1], leavesWork); ok {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.forms = append(slices.Clip(s.forms), form)
	}
	return nil
}

// failFrom makes a run that the search's own budget isn't charged for.
func failFrom(e *executor, fault record.Fault) (run *record.Run, err error) {
	plan := record.Plan{Serial: []int{fault.At.Copy}, Faults: []record.Fault{fault}, KeepsFailing: true}
	for attempt := 1; ; attempt++ {
		if run, err = e.executeOnce(e.bed.database, plan); err != nil {
			return nil, err
		}
		e.budget.refund(1, 0)
		if len(run.Statements) > 0 || attempt == 2 {
			return run, nil
		}
		// An earlier fault has cut the service off, and its response didn't count as a failure yet.
		if err := e.bed.refreshService(); err != nil {
			return nil, err
		}
	}
}
