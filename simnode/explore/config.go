package explore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
)

// MaxCopies is how many programs may run at once. Nearly every race needs only two.
const MaxCopies = 6

// The array types differ, and the package doesn't compile, unless the two limits are equal.
var _ [MaxCopies]struct{} = [record.MaxCopies]struct{}{}

// Copy tells a program which copy it is.
type Copy struct {
	// Number counts from 1.
	Number int
	// URL has one host. The copy must make all its connections to it, and share none with another.
	URL string
}

// Program is what is explored. It is called once in each run, and must begin afresh each time. It
// must return when ctx ends, which is also after the run has looked for open transactions: close a
// pool with context.AfterFunc. The result counts only without an error.
type Program func(ctx context.Context, c Copy) (result string, err error)

// Abort wraps an error with which a Program or an invariant ends the exploration without a verdict.
func Abort(err error) error { return &runner.Abort{Err: err} }

// Config says what Run explores. Only Programs must be set.
type Config struct {
	// Programs run at once, 1 to MaxCopies of them.
	Programs []Program
	// Image, if not nil, is the data that each run begins with, in the database postgres.
	Image *simnode.Image
	// Init, if not nil, is called once to load the schema and the rows that each run begins with.
	Init func(ctx context.Context, url string) error
	// Postgres is a URL or keyword/value string of a server that runs the SQL. Run creates its own
	// databases there, and drops them. It can't be set together with Image.
	Postgres string
	// Template names the database on that server whose copy each run begins with, before Init. The
	// database isn't changed, and must have no sessions. "" means template1.
	Template string

	// Invariant, if not nil, is called after each run, also one in which a program has failed. Its
	// error is a finding.
	Invariant func(ctx context.Context, url string) error
	// Ignore names tables, and columns as table.column, that may differ between runs.
	Ignore []string
	// AllOrNothing makes it a finding if a program fails and keeps a part of its writes.
	AllOrNothing bool
	// NoContention makes it a finding if a program fails only because another one runs.
	NoContention bool
	// Lag says that any read outside a transaction may reach a node that lags. Without it a stale read
	// is a finding only if it is on another connection than the write and leads to wrong rows.
	Lag bool

	Budget Budget
	// Timeout is how long a run may make no progress until it counts as hung; a whole run may take
	// three times that. 0 means 10 s, twice the pause of tools that poll for a migration lock.
	Timeout time.Duration
	// Processes says that the programs are processes: their end closes their connections, and errors
	// name the flags of the command.
	Processes bool

	// Replay is the token of a finding. If it is set, only that run and its references are made.
	Replay string
	// ReplayLine, if not nil, gives the command that replays a token, for the report's last line.
	ReplayLine func(token string) string
	// Progress, if not nil, is called after each run, from the goroutine of Run.
	Progress func(Progress)
}

// Progress is how far an exploration is.
type Progress struct {
	Runs int
	// Phase says in a few words what is being tried.
	Phase string
}

// Budget bounds a search. A field that is 0 sets no bound, but the zero value means 2,000 runs or a
// minute: a small program needs less, and a test should end. The clean runs come first in any case,
// and a finding is confirmed and shrunk beyond the budget.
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
	return Budget{}, fmt.Errorf("the budget is %q, allowed are a number of runs such as 500 and a time such as 30s", text)
}

func (c Config) withDefaults() Config {
	c.Timeout = cmp.Or(c.Timeout, 10*time.Second)
	c.Budget = cmp.Or(c.Budget, Budget{Runs: 2000, Time: time.Minute})
	if c.ReplayLine == nil {
		c.ReplayLine = func(token string) string { return "set Config.Replay to " + token }
	}
	return c
}

func (c Config) validate() error {
	switch {
	case len(c.Programs) < 1 || len(c.Programs) > MaxCopies:
		return fmt.Errorf("%d programs are to run at once, allowed are 1 to %d", len(c.Programs), MaxCopies)
	case slices.ContainsFunc(c.Programs, func(p Program) bool { return p == nil }):
		return errors.New("a program is nil")
	case c.Image != nil && c.Postgres != "":
		return errors.New("an Image needs the simulated storage, not Postgres: use Init")
	case c.Template != "" && c.Postgres == "":
		return errors.New("a Template needs Postgres")
	case c.Timeout < 0 || c.Budget.Runs < 0 || c.Budget.Time < 0:
		return errors.New("the timeout and the budget may not be negative")
	}
	return nil
}

// option names a field as the user has set it.
func (c Config) option(field, flag string) string {
	if c.Processes {
		return flag
	}
	return field
}
