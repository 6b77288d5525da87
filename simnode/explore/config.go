package explore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/internal/simsupport/migrationwatch"
	"github.com/anywriter/anywriter/internal/simsupport/secret"
	"github.com/anywriter/anywriter/internal/simsupport/serverversion"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore/internal/dedup"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
	"github.com/anywriter/anywriter/simnode/explore/internal/traffic"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// MaxCopies is how many programs may run at once. Nearly every race needs only two.
const MaxCopies = 6

// MaxJobs is how many runs may be made in parallel.
const MaxJobs = 64

// The array types differ, and the package doesn't compile, unless the two limits are equal.
var _ [MaxCopies]struct{} = [record.MaxCopies]struct{}{}

// Copy tells a program which copy it is.
type Copy struct {
	// Number counts from 1.
	Number int
	// URL has one host. The copy must make all its connections to it, and share none with another.
	URL string
	// ServiceURL is the address of Config.Service, such as http://127.0.0.1:41234, or "".
	ServiceURL string
	// PublicURL is set for Config.Service itself. It is the address that its clients use, for links,
	// redirects and tokens. With Config.EachRequest that is one address for all processes of the service, and
	// otherwise it is ServiceURL.
	PublicURL string

	stubs *runner.StubURLs // nil without stubs; a pointer keeps Copy comparable
}

func copyOf(env runner.Env) Copy {
	return Copy{Number: env.Number, URL: env.URL, ServiceURL: env.ServiceURL, PublicURL: env.PublicURL, stubs: env.Stubs}
}

// StubURL returns the address of the stub with that name, or "" if Config.Stubs has none.
func (c Copy) StubURL(name string) string {
	if c.stubs == nil {
		return ""
	}
	return (*c.stubs)[name]
}

// Program is what is explored. It is called once in each run, and must begin afresh each time. It
// must return when ctx ends, which is also after the run has looked for open transactions: close a
// pool with context.AfterFunc. The result counts only without an error.
type Program func(ctx context.Context, c Copy) (result string, err error)

// Abort wraps an error with which a Program or an invariant ends the exploration without a verdict.
func Abort(err error) error { return &runner.Abort{Err: err} }

// Crash wraps the error of a Program that has died instead of reporting a failure, as a process does
// after a signal or an unhandled error event. A crash is a finding.
func Crash(err error) error { return &runner.Crash{Err: err} }

// Service is a server under test. It connects to c.URL, listens on the port of c.ServiceURL, and
// serves until ctx ends. It is ready when its port accepts a connection. c.Number is 0.
type Service func(ctx context.Context, c Copy) error

// Stub is an HTTP server on the loopback that stands in for a service outside the database. It
// answers every request with status 200 and forwards nothing. Each call but a GET, HEAD or OPTIONS counts
// as a write that no rollback undoes. Equal calls count once if they have the same Idempotency-Key header,
// or are PUT or DELETE.
type Stub struct {
	// Name is the argument of [Copy.StubURL].
	Name string
	// Response is the body of every response. nil means {}.
	Response []byte
}

// Config says what Run explores. Only Programs must be set.
type Config struct {
	simtestAccess

	// Programs run at once, 1 to MaxCopies of them.
	Programs []Program
	// Worker says that the programs take jobs from a queue. A worker needn't return: it is done when it
	// only polls or listens. After the faults of a run, the database's clock jumps forward and the worker
	// runs again until the rows stop changing. A worker may also be killed at any statement.
	Worker bool
	// Service, if not nil, is started once, and each program is a request to it. The database is reset
	// under the running service. If the service's own state makes runs differ, it is restarted for each.
	Service Service
	// Retry repeats a failed request to the Service once, as a client would.
	Retry bool
	// EachRequest explores a whole API. The only program is then its client, such as its tests, and is
	// called once. Each request that it sends to Copy.ServiceURL is recorded, and explored from the state
	// of the database before it. The program's error is reported, and doesn't end the exploration. It
	// needs Service, and implies KeepGoing. The default Budget counts experiments and their runs, so it tries
	// the same on any machine.
	EachRequest bool
	// Baseline has the IDs of findings of EachRequest that are accepted. They move to Report.Accepted. If an
	// earlier version has made them, the findings of newer rules move to Report.Advisory.
	Baseline []string
	// BaselineReports has earlier reports of EachRequest, whose findings are accepted too. A report tells more
	// than its IDs: there is no verdict if a route that it has explored can't be explored any more, or if only
	// its client has succeeded.
	BaselineReports []*report.Report
	// ErrorPattern is a regular expression for the results that report a failure, such as `"ok": *false`. It
	// is for a service that responds with status 200 in any case. With EachRequest it is matched against a
	// line such as "HTTP 302 /login" and the body after it, and most services don't need it: the errors of
	// GraphQL and JSON-RPC are known, and others are learned from runs in which the statements fail.
	ErrorPattern string
	// Stubs record the calls that the programs or the Service make to other services.
	Stubs []Stub

	// Image, if not nil, is the data that each run begins with, in the database of its cluster's DSN.
	Image *simnode.Image
	// Init, if not nil, is called once to load the schema and the rows that each run begins with.
	Init func(ctx context.Context, url string) error
	// Postgres is a URL or keyword/value string of a server that runs the SQL. Run creates its own
	// databases there, and drops them with the databases and roles that Init and the programs create. All
	// other databases and roles are refused. It can't be set together with Image.
	Postgres string
	// Template names the database on that server whose copy each run begins with, before Init. The
	// database isn't changed, and must have no sessions. "" means template1.
	Template string
	// DSQL runs the SQL as Aurora DSQL would, with its faults: see simnode.Config.DSQL. Each URL then
	// requires TLS. A program that fails at its first conflict is a finding. It can't be set together with
	// Postgres or Lag, and an Image must come from a cluster with DSQL.
	DSQL bool
	// ServerVersion is the major version of PostgreSQL that is simulated: see simnode.Config.ServerVersion.
	// Without an Image, 0 means the version of Replay or else of the baseline, which is 15 if they name none.
	// It can't be set together with Postgres.
	ServerVersion int
	// Database names the database of each run: see simnode.Config.Database. It can't be set together with
	// Postgres.
	Database string

	// Invariant, if not nil, is called after each run, also one in which a program has failed. Its
	// error is a finding.
	Invariant func(ctx context.Context, url string) error
	// Ignore names tables, and columns as table.column, that may differ between runs. In a name, * stands
	// for any text, as in queue.* and *.updated_at.
	Ignore []string
	// AllOrNothing makes it a finding if a program fails and keeps a part of its writes.
	AllOrNothing bool
	// NoContention makes it a finding if a program fails only because another one runs.
	NoContention bool
	// Lag says that any read outside a transaction may reach a node that lags. Without it a stale read
	// is a finding only if it is on another connection than the write and leads to wrong rows.
	Lag bool

	Budget Budget
	// KeepGoing continues the search after a finding, and reports each distinct finding once.
	KeepGoing bool
	// Jobs is how many runs are made in parallel, 1 to MaxJobs. It changes neither the verdict nor the
	// token. 0 means 1. Each job has its own Service and Stubs.
	Jobs int
	// Timeout is how long a run may make no progress until it counts as hung; a whole run may take
	// three times that, and the start of a Service 13 times. 0 means 10 s, twice the pause of tools that poll
	// for a migration lock.
	Timeout time.Duration
	// Processes says that the programs are processes: their end closes their connections, and errors
	// name the flags of the command.
	Processes bool

	// Replay is the token of a finding. If it is set, only that run and its references are made.
	Replay string
	// Once makes only the run of Replay, for a debugger. The run has no time limit, and isn't compared.
	Once bool
	// ReplayLine, if not nil, gives the command that replays a token, for the report's last line.
	ReplayLine func(token string) string
	// Progress, if not nil, is called from the goroutine of Run: after each run, or with EachRequest
	// several times a second.
	Progress func(Progress)

	watch *migrationwatch.Watch // may be nil
	// knownMissing has the missing features that get no note.
	knownMissing []string
	sawSecrets   func(secret.Known) // may be nil
	oracleLog    oracleLog          // may be nil
}

// Progress is how far an exploration is.
type Progress struct {
	Runs int
	// Phase says in a few words what is being tried.
	Phase string
	// Left is a rough estimate of the time that EachRequest still needs, or 0.
	Left time.Duration
	// Found is the heading of a finding that EachRequest has just made, or "". Each cause comes once, unless
	// a baseline accepts it.
	Found string
}

// Budget bounds a search. A field that is 0 sets no bound, but the zero value means 2,000 runs or a
// minute: a small program needs less, and a test should end. The clean runs come first in any case,
// and a finding is confirmed and shrunk beyond the budget. A search whose budget ends before its first
// fault has no verdict.
type Budget struct {
	Runs int
	Time time.Duration
}

// ParseBudget reads a number of runs such as "500", or a time such as "30s".
func ParseBudget(text string) (Budget, error) {
	if runs, err := strconv.Atoi(text); err == nil && runs > 0 {
		return Budget{Runs: runs}, nil
	}
	if d, err := time.ParseDuration(text); err == nil && d > 0 {
		return Budget{Time: d}, nil
	}
	return Budget{}, fmt.Errorf("invalid budget %q: want a number of runs such as 500, or a time such as 30s", text)
}

func (c Config) withDefaults() Config {
	c.Timeout = cmp.Or(c.Timeout, 10*time.Second)
	c.Jobs = cmp.Or(c.Jobs, 1)
	c.ServerVersion = c.simulatedVersion()
	if !c.EachRequest {
		c.Budget = cmp.Or(c.Budget, Budget{Runs: 2000, Time: time.Minute})
		c.Programs = c.failingOnErrorResults()
	}
	if c.ReplayLine == nil {
		c.ReplayLine = func(token string) string { return "set Config.Replay to " + token }
	}
	return c
}

func (c Config) validate() error {
	notOfDSQL := serverversion.CheckDSQL(c.ServerVersion, c.option("ServerVersion", "--server-version"), c.option("DSQL", "--dsql"))
	switch {
	case len(c.Programs) < 1 || len(c.Programs) > MaxCopies:
		return fmt.Errorf("the number of programs must be between 1 and %d, got %d", MaxCopies, len(c.Programs))
	case slices.ContainsFunc(c.Programs, func(p Program) bool { return p == nil }):
		return errors.New("a program is nil")
	case c.Image != nil && c.Postgres != "":
		return errors.New("an Image needs the simulated storage, not Postgres: use Init")
	case c.DSQL && c.Postgres != "":
		return fmt.Errorf("%s can't be used with %s: it needs the simulated storage", c.option("DSQL", "--dsql"), c.option("Postgres", "--postgres"))
	case c.ServerVersion != 0 && c.Postgres != "":
		return fmt.Errorf("%s can't be used with %s: that server has its own version", c.option("ServerVersion", "--server-version"), c.option("Postgres", "--postgres"))
	case c.DSQL && notOfDSQL != nil:
		return notOfDSQL
	case c.Database != "" && c.Postgres != "":
		return fmt.Errorf("%s can't be used with %s: each run's database has another name there", c.option("Database", "--database"), c.option("Postgres", "--postgres"))
	case c.DSQL && c.Database != "" && c.Database != "postgres":
		return fmt.Errorf("%s can't be used with %s: its only database is postgres", c.option("DSQL", "--dsql"), c.option("Database", "--database"))
	case c.DSQL && c.Lag:
		return fmt.Errorf("%s can't be used with %s: no endpoint of DSQL lags", c.option("DSQL", "--dsql"), c.option("Lag", "--lag"))
	case c.Template != "" && c.Postgres == "":
		return errors.New("a Template needs Postgres")
	case c.Timeout < 0 || c.Budget.Runs < 0 || c.Budget.Time < 0:
		return errors.New("the timeout and the budget may not be negative")
	case c.Jobs < 1 || c.Jobs > MaxJobs:
		return fmt.Errorf("%s must be between 1 and %d, got %d", c.option("Jobs", "--jobs"), MaxJobs, c.Jobs)
	case c.Worker && c.Service != nil:
		return fmt.Errorf("%s and %s can't be used together", c.option("Worker", "--worker"), c.option("Service", "--serve"))
	case c.Retry && c.Service == nil:
		return fmt.Errorf("%s repeats a request, so it needs %s", c.option("Retry", "--retry"), c.option("Service", "--serve"))
	case c.EachRequest && c.Service == nil:
		return fmt.Errorf("%s records the requests to a service, so it needs %s", c.option("EachRequest", "--each-request"), c.option("Service", "--serve"))
	case c.EachRequest && (len(c.Programs) > 1 || c.Once):
		return fmt.Errorf("%s chooses its runs itself, so it can't be used with %s", c.option("EachRequest", "--each-request"), c.option("several programs or Once", "--copies or --once"))
	case slices.Contains(c.BaselineReports, nil):
		return errors.New("a report of the baseline is nil")
	case len(c.Baseline)+len(c.BaselineReports) > 0 && !c.EachRequest:
		return fmt.Errorf("%s needs %s", c.option("Baseline", "--baseline"), c.option("EachRequest", "--each-request"))
	case c.ErrorPattern != "" && c.Worker:
		return fmt.Errorf("%s can't be used with %s: a worker has no result", c.option("ErrorPattern", "--error-pattern"), c.option("Worker", "--worker"))
	case c.Once && c.Replay == "":
		return fmt.Errorf("%s needs the token of a run in %s", c.option("Once", "--once"), c.option("Replay", "--replay"))
	}
	if pattern, err := regexp.Compile(c.ErrorPattern); err != nil {
		return fmt.Errorf("%s: %w", c.option("ErrorPattern", "--error-pattern"), err)
	} else if c.ErrorPattern != "" && pattern.MatchString("") && pattern.MatchString("HTTP 200\n") {
		return fmt.Errorf("%s %q matches every result", c.option("ErrorPattern", "--error-pattern"), c.ErrorPattern)
	}
	for i, s := range c.Stubs {
		if s.Name == "" {
			return errors.New("a stub has no name")
		}
		if slices.ContainsFunc(c.Stubs[:i], func(other Stub) bool { return other.Name == s.Name }) {
			return fmt.Errorf("two stubs have the name %q", s.Name)
		}
	}
	return nil
}

// errorPattern returns nil if ErrorPattern is empty or invalid.
func (c Config) errorPattern() *regexp.Regexp {
	if c.ErrorPattern == "" {
		return nil
	}
	pattern, _ := regexp.Compile(c.ErrorPattern) // validate reports the error
	return pattern
}

// failingOnErrorResults returns programs that fail if their result matches ErrorPattern. A request also
// fails by an error of GraphQL or JSON-RPC, unless its first run, the clean one, has had the same.
func (c Config) failingOnErrorResults() []Program {
	programs, pattern := slices.Clone(c.Programs), c.errorPattern()
	for i, program := range programs {
		if program == nil || pattern == nil && c.Service == nil {
			continue
		}
		var expected atomic.Pointer[string]
		programs[i] = func(ctx context.Context, own Copy) (string, error) {
			result, err := program(ctx, own)
			if err != nil {
				return result, err
			}
			if pattern != nil && pattern.MatchString(result) {
				return "", fmt.Errorf("the result matches %s: %s", c.option("ErrorPattern", "--error-pattern"), strings.TrimSpace(result))
			}
			reported := traffic.ErrorIn(result[max(strings.IndexAny(result, "{["), 0):]).Text // a status may come first
			expected.CompareAndSwap(nil, &reported)
			if c.Service != nil && reported != "" && !traffic.Resembles(reported, *expected.Load()) {
				return "", errors.New(strings.TrimSpace(result))
			}
			return result, nil
		}
	}
	return programs
}

func (c Config) showProgress(runs int, phase string) {
	if c.Progress != nil {
		c.Progress(Progress{Runs: runs, Phase: phase})
	}
}

// option names a field as the user has set it.
func (c Config) option(field, flag string) string {
	if c.Processes {
		return flag
	}
	return field
}

// hasBaselineBefore reports whether a part of the baseline was written before a report.RulesVersion.
func (c Config) hasBaselineBefore(version int) bool {
	return dedup.VersionOf(c.Baseline, c.BaselineReports) < version
}

// usesKeyOrder reports whether rows come in the order of their keys, which older tokens and baselines need.
func (c Config) usesKeyOrder() bool {
	if c.Replay != "" {
		return !record.HasInsertionOrder(c.Replay)
	}
	return c.DSQL || c.hasBaselineInKeyOrder()
}

func (c Config) hasBaselineInKeyOrder() bool {
	return c.hasBaselineBefore(dedup.VersionOfInsertionOrder) || slices.Contains(c.Baseline, report.KeyOrderID) ||
		slices.ContainsFunc(c.BaselineReports, func(r *report.Report) bool { return r.KeyOrder })
}

// completeToken adds the order of rows and the version of PostgreSQL to a plan's token.
func (c Config) completeToken(token string) string {
	if !c.usesKeyOrder() {
		token = record.WithInsertionOrder(token)
	}
	return record.WithServerVersion(token, c.recordedVersion())
}
