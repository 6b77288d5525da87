package explore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/secret"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore/internal/experiment"
	"github.com/anywriter/anywriter/simnode/explore/internal/explain"
	"github.com/anywriter/anywriter/simnode/explore/internal/profile"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/recorder"
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
)

// recording is what one run of an API's client has shown. It is immutable.
type recording struct {
	requests []*experiment.Request
	history  *runner.History
	// start is the database that a new process of the service starts on.
	start     database
	sequences []sequence
	// secrets has the tokens, cookies and passwords of all requests and responses.
	secrets []string
	// incomplete is set if some requests weren't recorded.
	incomplete bool
	// stopErr may have the end of the service's output.
	stopErr error
}

// record runs the client once against the running service.
func (e *exploration) record() (_ *recording, err error) {
	if len(e.database.Rows()) == 0 { // the client can't be repeated, so the service gets its time now
		if _, err := e.serveSlowly(); err != nil {
			return nil, err
		}
	}
	rec, migrated := &recording{start: e.unserved}, simulated{}
	journal := e.service.Record(e.ctx, e.runner, e.database, func(sim *simnode.Sim) (err error) {
		if e.database.Simulated() && e.profile.Boot() == (profile.Boot{}) {
			migrated.image, err = sim.Image(e.ctx)
		}
		return err
	})
	proxy, err := recorder.Start(recorder.Config{ServiceURL: journal.ServiceURL(), Begin: journal.Begin, MaxWait: e.Timeout / 4})
	if err != nil {
		return nil, err
	}
	e.showProgress(0, "recording")
	clientErr := journal.Visit(func(ctx context.Context, env runner.Env) (string, error) {
		env.Number, env.ServiceURL = 1, proxy.URL()
		return e.Programs[0](ctx, copyOf(env))
	})
	recorded := proxy.Close()
	if rec.history, err = journal.Close(); e.ctx.Err() != nil || err != nil {
		return nil, cmp.Or(context.Cause(e.ctx), err)
	}
	if abort := (*runner.Abort)(nil); errors.As(clientErr, &abort) {
		return nil, abort
	}
	rec.take(recorded)
	e.noteClient(rec, recorded, clientErr)
	if err := e.checkRecording(rec, clientErr); err != nil {
		return nil, err
	}
	return rec, e.restartAfterRecording(rec, migrated)
}

// minVariableSecret is the length below which the value of a variable is more likely a setting.
const minVariableSecret = 8

// take keeps the requests of a recording, and their secrets.
func (rec *recording) take(recorded recorder.Recording) {
	secrets := map[string]bool{}
	for _, variable := range os.Environ() { // the service inherits them, and may log them
		if name, value, _ := strings.Cut(variable, "="); secret.IsParameter(name) && len(value) >= minVariableSecret && !filepath.IsAbs(value) {
			secrets[value] = true
		}
	}
	for _, x := range recorded.Exchanges {
		for _, s := range append(x.Request.Secrets(), x.Response.Secrets()...) {
			secrets[s] = true
		}
	}
	rec.requests, rec.secrets, rec.incomplete = experiment.Classify(recorded.Exchanges), slices.Collect(maps.Keys(secrets)), recorded.Dropped > 0
}

// hide replaces the secrets in a text.
func (rec *recording) hide(text string) string {
	return explain.Hide(text, &record.Run{Secrets: append(secret.RandomWords(text), rec.secrets...)})
}

func (e *exploration) noteClient(rec *recording, recorded recorder.Recording, clientErr error) {
	e.report.Client = "success"
	if clientErr != nil {
		e.report.Client, _, _ = strings.Cut(rec.hide(clientErr.Error()), "\n")
		e.addNote("The client has failed, so it may have left requests out: %s.", e.report.Client)
	}
	if recorded.Dropped > 0 {
		e.addNote("Only the first %d requests were recorded, and %d more weren't. Explore the tests in parts.", recorder.MaxRequests, recorded.Dropped)
	}
}

// checkRecording stops the service. It returns an error if the recording can't be of the service's database.
func (e *exploration) checkRecording(rec *recording, clientErr error) error {
	var connected bool
	connected, rec.stopErr = e.service.StopAndDiagnose()
	if text, _ := e.profile.Health.Exit(); text != "" {
		e.addNote("The service has died during the recording: %s", rec.hide(text))
	}
	switch {
	case rec.history == nil:
		return fmt.Errorf("the client has sent no request to %s, and has ended with %s", e.option("Copy.ServiceURL", "SERVICE_URL"),
			rec.hide(strings.TrimSpace(cmp.Or(clientErr, errors.New("success")).Error())))
	case !connected:
		return fmt.Errorf("the service has never connected to the database. It must use %s", e.option("the URL that it is given", "DATABASE_URL"))
	default:
		return nil
	}
}

// restartAfterRecording starts a process that remembers nothing of the recording. If it can, it starts
// on the migrated database. That is quicker, and keeps a signing key that the first start has stored.
func (e *exploration) restartAfterRecording(rec *recording, migrated simulated) error {
	first, err := rec.history.At(0)
	if err != nil {
		return err
	}
	starts := []database{rec.start}
	if migrated.image != nil {
		starts, e.profile.StartsSlowly = []database{migrated, rec.start}, false
	}
	for _, rec.start = range starts {
		e.database = newServed(rec.start, first)
		err = e.service.Inspect(e.ctx, e.runner, e.database.(served), func(sim *simnode.Sim) error { return e.listSequences(sim, &rec.sequences) })
		if err == nil {
			return nil
		}
	}
	return errors.New("the service doesn't start again after the recording: " + rec.hide(err.Error()))
}
