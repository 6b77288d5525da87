package explore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"unicode"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore/internal/experiment"
	"github.com/anywriter/anywriter/simnode/explore/internal/profile"
	"github.com/anywriter/anywriter/simnode/explore/internal/recorder"
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
	"github.com/anywriter/anywriter/simnode/explore/internal/traffic"
)

// recording is what one run of an API's client has shown.
type recording struct {
	requests []*experiment.Request
	history  *runner.History
	// start is the database that a new process of the service starts on.
	start     database
	sequences []sequence
	secrets   secrets
	// credentials is the only part that the trials change.
	credentials credentials
	// client, clientOutput and notes are for the fields of Report with those names.
	client, clientOutput string
	notes                notes
	// lastUse has the columns of experiment.TimesOfLastUse.
	lastUse []string
	// incomplete is set if some requests weren't recorded.
	incomplete bool
	// breakdown says how the service has stopped serving during the recording, or is "".
	breakdown string
	// stopErr may have the end of the service's output.
	stopErr error
}

func (rec *recording) hide(text string) string { return rec.secrets.hide(text) }

// record runs the client once against the running service.
func (b *testbed) record() (_ *recording, err error) {
	if len(b.database.Rows()) == 0 { // the client can't be repeated, so the service gets its time now
		if _, err := b.serveSlowly(); err != nil {
			return nil, err
		}
	}
	rec, migrated := &recording{start: b.unserved}, newSimulated(b.cfg)
	journal := b.service.Record(b.ctx, b.runner, b.database, func(sim *simnode.Sim) (err error) {
		if b.database.Simulated() && b.profile.Boot() == (profile.Boot{}) {
			migrated.cluster.Image, err = sim.Image(b.ctx)
		}
		return err
	})
	proxy, err := recorder.Start(recorder.Config{ServiceURL: journal.ServiceURL(), Publish: journal.Publish, Begin: journal.Begin, MaxWait: b.cfg.Timeout / 4})
	if err != nil {
		return nil, err
	}
	b.cfg.showProgress(0, "recording")
	clientErr := journal.Visit(func(ctx context.Context, env runner.Env) (string, error) {
		env.Number, env.ServiceURL = 1, proxy.URL()
		return b.cfg.Programs[0](ctx, copyOf(env))
	})
	recorded := proxy.Close()
	rec.secrets = b.cfg.collectSecrets(recorded.Exchanges)
	if rec.history, err = journal.Close(); b.ctx.Err() != nil || err != nil {
		return nil, cmp.Or(context.Cause(b.ctx), err)
	}
	if abort, ok := errors.AsType[*runner.Abort](clientErr); ok {
		return nil, abort
	}
	pattern := b.cfg.errorPattern()
	for _, x := range recorded.Exchanges {
		x.Response.MarkError(pattern)
	}
	rec.requests, rec.incomplete = experiment.Classify(recorded.Exchanges), recorded.Dropped > 0
	if recorded.EndsUnanswered() {
		rec.breakdown = "the service has stopped responding during the recording"
	}
	rec.noteClient(recorded, clientErr)
	rec.noteFirstRefusal()
	if err := b.checkRecording(rec); err != nil {
		return nil, err
	}
	return rec, b.restartAfterRecording(rec, migrated)
}

// clientOutputLines has room for the last failure and the summary of a test runner.
const clientOutputLines = 20

// inProcessGuide says how a framework's test client sends its requests to the service.
const inProcessGuide = "https://github.com/anywriter/anywriter/blob/main/docs/guides/in-process-tests.md"

// clientSucceeds is a value of Report.Client.
const clientSucceeds = "success"

func (rec *recording) noteClient(recorded recorder.Recording, clientErr error) {
	rec.client = clientSucceeds
	if clientErr != nil {
		lines := strings.Split(strings.TrimSpace(rec.hide(clientErr.Error())), "\n")
		rec.client, rec.clientOutput = lines[0], strings.Join(lines[max(1, len(lines)-clientOutputLines):], "\n")
		rec.notes.addGap("The client has failed, so it may have left requests out: %s.", rec.client)
	}
	if recorded.Dropped > 0 {
		rec.notes.add("Only the first %d requests were recorded, and %d more weren't. Explore the tests in parts.", recorder.MaxRequests, recorded.Dropped)
	}
}

// noteFirstRefusal quotes the first response that has refused or redirected a request, if no request has written.
// Its status alone doesn't tell an expired token from a missing one, or a login page from a move to HTTPS.
func (rec *recording) noteFirstRefusal() {
	first := slices.IndexFunc(rec.requests, isRefusedOrRedirected)
	if first < 0 || slices.ContainsFunc(rec.requests, (*experiment.Request).HasWritten) {
		return
	}
	r := rec.requests[first]
	response := r.Response.StatusText()
	if location := rec.excerpt(r.Response.Location); location != "" {
		response += " to " + location
	}
	if body := rec.excerpt(r.Response.Body); body != "" && r.Response.Body != traffic.Uncompared {
		response += ": " + body
	}
	rec.notes.add("The first request that was refused or redirected is %s, with %s", rec.hide(r.Route), response)
}

func isRefusedOrRedirected(r *experiment.Request) bool {
	return r.IsRefused() || r.Response.Status/100 == 3 && r.Response.Status != http.StatusNotModified
}

const (
	// maxExcerptRunes has room for an error in JSON, or for the title of a page.
	maxExcerptRunes = 200
	// maxHiddenRunes bounds the search for secrets in a large page. It lies far beyond the excerpt, so that a secret
	// which begins there is seen whole.
	maxHiddenRunes = 16 << 10
)

// excerpt returns the start of a response's text in one line, without secrets and control characters.
func (rec *recording) excerpt(text string) string {
	text = rec.secrets.hideInProse(fmt.Sprintf("%.*s", maxHiddenRunes, strings.TrimSpace(text)))
	text = strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }), " ")
	if start := fmt.Sprintf("%.*s", maxExcerptRunes, text); start != text {
		return start + "…"
	}
	return text
}

// noteOfDeath begins the note of a service that has exited. Older baselines have it too.
const noteOfDeath = "The service has died during the recording: "

// checkRecording stops the service. It returns an error if nothing was recorded.
func (b *testbed) checkRecording(rec *recording) error {
	var connected bool
	connected, rec.stopErr = b.service.StopAndDiagnose()
	if text, _ := b.profile.Health.Exit(); text != "" {
		rec.breakdown = "the service has died during the recording"
		rec.notes.addGap("%s%s", noteOfDeath, strings.Join(strings.Fields(rec.hide(text)), " "))
	}
	switch {
	case rec.history == nil:
		return fmt.Errorf("the client has sent no request to %s. Tests that call their application in process, as with Rails, Django, "+
			"supertest or httptest, need a few lines from %s\nThe client has ended with %s",
			b.cfg.option("Copy.ServiceURL", "SERVICE_URL"), inProcessGuide, strings.TrimSpace(rec.client+"\n"+rec.clientOutput))
	case !connected: // it may connect only after a login; the sweep says that nothing was written
		rec.notes.add("The service has never connected to the database. Unless it has refused each request before that, it doesn't use %s.",
			b.cfg.option("the URL that it is given", "DATABASE_URL. Set its own variables in --serve, as in DB_HOST=$PGHOST DB_PORT=$PGPORT"))
	}
	return nil
}

// restartAfterRecording starts a process that remembers nothing of the recording. If it can, it starts
// on the migrated database. That is quicker, and keeps a signing key that the first start has stored.
func (b *testbed) restartAfterRecording(rec *recording, migrated simulated) error {
	first, err := rec.history.At(0)
	if err != nil {
		return err
	}
	if warning := first.TriggerWarning(); warning != "" { // one that writes raises no error
		rec.notes.add("%s.", rec.hide(warning))
	}
	starts := []database{rec.start}
	if migrated.cluster.Image != nil {
		starts, b.profile.StartsSlowly = []database{migrated, rec.start}, false
	}
	for _, rec.start = range starts {
		b.database = newServed(rec.start, first)
		err = b.service.Inspect(b.ctx, b.runner, b.database.(served), func(sim *simnode.Sim) error { return b.listSequences(sim, &rec.sequences) })
		if err == nil {
			return nil
		}
	}
	return errors.New("the service doesn't start again after the recording: " + rec.hide(err.Error()))
}
