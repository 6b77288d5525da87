package simtest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anywriter/anywriter/internal/dsn"
	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/internal/simsupport/scratchdb"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// Func is code to explore. It is called hundreds of times, each time on a fresh database, and must
// keep nothing from one call to the next. It reports a failure by its error, never by t. Its result
// is compared between runs: a text as it is, any other value as JSON.
type Func func(ctx context.Context, c *Copy) (result any, err error)

// Explore runs a function again and again, with faults at its statements. Several functions run at
// once, in different orders. The first anomaly fails the test, with a report and a command
// that replays it. It is Explorer.Run without options, and follows ANYWRITER_POSTGRES as New does.
func Explore(t testing.TB, schema *Schema, funcs ...Func) {
	t.Helper()
	Explorer{Schema: schema}.Run(t, funcs...)
}

// Explorer is Explore with options. explore.Config describes those that it passes on.
type Explorer struct {
	Schema *Schema
	// Worker says that the functions take jobs from a queue. A worker needn't return before ctx ends,
	// and is called again after the faults of a run.
	Worker bool
	// Service, if not nil, builds the handler of an HTTP service, and each function is a request to
	// [Copy.ServiceURL]; see [Request]. The handler serves many runs, until ctx ends. It must reach the
	// database through c. A handler's panic fails its request, as under any [http.Server].
	Service func(ctx context.Context, c *Copy) (http.Handler, error)
	// Retry repeats a failed request to the Service once, as a client would.
	Retry bool
	// EachRequest makes the only function the client of a whole API; see [EachRequest]. Baseline has the IDs
	// of its findings that are accepted.
	EachRequest bool
	Baseline    []string
	// BaselineReports accepts the findings of earlier reports, from [report.Parse]. The test also fails if a
	// route that they have explored can't be explored any more.
	BaselineReports []*report.Report
	// ErrorPattern is a regular expression for the results or responses that report a failure in spite of
	// their status, such as `"ok": *false`.
	ErrorPattern string
	// Stubs record the calls that the functions or the Service make to [Copy.StubURL].
	Stubs []explore.Stub
	// Invariant, if not nil, is checked after each run, also one in which a function has failed.
	Invariant func(ctx context.Context, c *Copy) error
	// Ignore names tables, and columns as table.column, that may differ between runs. In a name, * matches
	// any text.
	Ignore []string
	// AllOrNothing reports partial writes after an error, and NoContention a failure that only
	// concurrency causes. Lag lets any read outside a transaction reach a node that lags.
	AllOrNothing, NoContention, Lag bool
	Budget                          explore.Budget
	Timeout                         time.Duration
	// KeepGoing continues the search after a finding, and reports each distinct finding once.
	KeepGoing bool
	// Jobs is how many runs are made in parallel; 0 means 1. With more, the functions must share no
	// state between runs, and Service is called for each job.
	Jobs int
	// Replay is the token of a finding; "" means that of the variable ANYWRITER_REPLAY, if any.
	Replay string
	// Once makes only the run of the token, without a time limit, for a debugger. ANYWRITER_ONCE=1 sets
	// it for an exploration that has a token.
	Once bool
	// Options may hold [Database], [ServerVersion], [OnPostgres] or [OnDSQL].
	// The other options are for New, and end the test.
	Options []Option
}

// Run explores the functions, and fails the test if it finds an anomaly or can't judge them.
func (e Explorer) Run(t testing.TB, funcs ...Func) {
	t.Helper()
	if r := e.Report(t, funcs...); r.Finding != nil {
		t.Error("\n" + r.String())
	} else {
		t.Log(r)
	}
}

// Report is Run, but returns a finding instead of failing the test.
func (e Explorer) Report(t testing.TB, funcs ...Func) *report.Report {
	t.Helper()
	if inBubble() {
		t.Fatal("simtest: Explore runs in real time: call it outside of testing/synctest")
	}
	s, err := resolveExplorerOptions(e.Options)
	if err != nil {
		t.Fatalf("simtest: %v", err)
	}
	where := s.target(t)
	call := calls.next(t)
	cfg := explore.Config{
		DSQL: where.dsql, ServerVersion: where.version, Database: where.database,
		EachRequest: e.EachRequest, Baseline: e.Baseline, BaselineReports: e.BaselineReports, ErrorPattern: e.ErrorPattern,
		Worker: e.Worker, Retry: e.Retry, Stubs: e.Stubs, KeepGoing: e.KeepGoing, Jobs: e.Jobs,
		Ignore: e.Ignore, AllOrNothing: e.AllOrNothing, NoContention: e.NoContention, Lag: e.Lag,
		Budget: e.Budget, Timeout: e.Timeout, Replay: cmp.Or(e.Replay, tokenFor(call, os.Getenv(replayVariable))),
		ReplayLine: func(token string) string { return replayLine(t.Name(), call, token) },
	}
	if where.server == nil { // a token or a baseline may choose the version
		where.version = friend.Of(cfg).SimulatedVersion(cfg)
	}
	built := e.Schema.build(t, where)
	cfg.Template, cfg.Image = built.template, built.image
	if cfg.Once, err = replaysOnce(e.Once, cfg.Replay); err != nil {
		t.Fatalf("simtest: %v", err)
	}
	var closing sync.WaitGroup
	defer waitForPools(&closing)
	served := &service{newHandler: e.Service, closing: &closing}
	if e.Service != nil {
		cfg.Service = served.serve
	}
	for _, f := range funcs {
		cfg.Programs = append(cfg.Programs, program(f, &closing))
	}
	if e.EachRequest && len(funcs) == 1 && funcs[0] != nil {
		cfg.Programs[0] = survivingFatal(cfg.Programs[0])
	}
	if e.Invariant != nil {
		check := program(func(ctx context.Context, c *Copy) (any, error) { return nil, e.Invariant(ctx, c) }, &closing)
		cfg.Invariant = func(ctx context.Context, url string) error {
			_, err := check(ctx, explore.Copy{URL: url})
			return err
		}
	}
	var template *scratchdb.Scope
	if where.server != nil {
		cfg.Postgres, template = s.postgres, where.server.owner.Scope(built.template)
	}
	watch := e.Schema.watch()
	friend.Of(cfg).WatchMigrations(&cfg, watch)
	friend.Of(cfg).OmitMissingFeatures(&cfg, built.missing)
	r, err := friend.Of(cfg).RunOnTemplate(t.Context(), cfg, template)
	served.logFirstError(t)
	logFinding(t, watch)
	e.Schema.logSummary(t, built, err != nil || r.Finding != nil) // before the report, which ends with the line that replays it
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// program adapts a function. closing counts the copies whose pools aren't closed yet.
func program(f Func, closing *sync.WaitGroup) explore.Program {
	if f == nil {
		return nil
	}
	return func(ctx context.Context, own explore.Copy) (string, error) {
		c := newCopy(ctx, own, closing)
		result, err := f(ctx, c)
		if err != nil {
			return "", redactedError{err, own.URL}
		}
		if r := c.response.Load(); r != nil && result == r.body {
			result = r.String()
		}
		return dsn.HidePassword(own.URL, resultText(result)), nil
	}
}

// resultText shows what pointers lead to, and a value without exported fields too.
func resultText(result any) string {
	switch result := result.(type) {
	case nil:
		return ""
	case string:
		return result
	case []byte:
		return string(result)
	}
	text, err := json.Marshal(result)
	if err == nil && !strings.Contains(string(text), "{}") {
		return string(text)
	}
	return string(text) + address.ReplaceAllString(fmt.Sprintf("%+v", result), "(pointer)")
}

var address = regexp.MustCompile(`\b0x[0-9a-f]{6,}\b`)

// waitForPools waits a limited time, because a pool does not close until all its connections are released.
func waitForPools(closing *sync.WaitGroup) {
	closed := make(chan struct{})
	go func() { // ends with the last pool
		defer close(closed)
		closing.Wait()
	}()
	select {
	case <-closed:
	case <-time.After(releaseWait):
	}
}
