package explore

import (
	"context"
	"errors"
	"fmt"
	"regexp"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore/internal/explain"
	"github.com/anywriter/anywriter/simnode/explore/internal/profile"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
	"github.com/anywriter/anywriter/simnode/explore/internal/stub"
)

// testbed is a runner with the database that its runs begin with. One goroutine at a time uses it.
type testbed struct {
	ctx context.Context
	// cfg is a copy, which a trial changes for its own requests.
	cfg Config
	// ignored is nil until Config.Ignore is resolved.
	ignored *ignoreList
	// front is the service's address with Config.EachRequest, and otherwise nil.
	front *runner.Front
	// serverPasswords is the result of Config.serverPasswords.
	serverPasswords []string

	runner   *runner.Runner
	database database
	// service is the Subject of runner, profile is what is known about it, and unserved is the database
	// that it starts on. They are unused without Config.Service.
	service  *runner.Service
	profile  *profile.Profile
	unserved database
	// workerProfile is what is known about Config.Worker.
	workerProfile *runner.WorkerProfile
}

// openTestbed returns a testbed without a database. The caller closes its runner.
func openTestbed(ctx context.Context, cfg Config, front *runner.Front) (*testbed, error) {
	b := &testbed{ctx: ctx, cfg: cfg, front: front, profile: profile.New(), workerProfile: cfg.newWorkerProfile()}
	b.serverPasswords = cfg.serverPasswords()
	b.runner = b.newRunner()
	b.service, _ = b.runner.Subject.(*runner.Service)
	return b, b.runner.Open()
}

// newRunner returns a Runner that isn't open yet.
func (b *testbed) newRunner() *runner.Runner {
	r := &runner.Runner{Subject: b.newSubject(), Programs: b.runnerPrograms(), Timeout: b.cfg.Timeout, DSQL: b.cfg.DSQL, Front: b.front}
	if b.cfg.EachRequest { // each trial sets one or two
		r.Programs = make([]runner.Program, 2)
	}
	if b.cfg.Invariant != nil {
		r.Invariant = func(ctx context.Context, env runner.Env) (string, error) { return "", b.cfg.Invariant(ctx, env.URL) }
	}
	for _, s := range b.cfg.Stubs {
		r.Stubs = append(r.Stubs, stub.Config(s))
	}
	return r
}

func (b *testbed) runnerPrograms() (programs []runner.Program) {
	for _, program := range b.cfg.Programs {
		programs = append(programs, func(ctx context.Context, env runner.Env) (string, error) { return program(ctx, copyOf(env)) })
	}
	return programs
}

func (b *testbed) newSubject() runner.Subject {
	if b.cfg.Service != nil {
		server := func(ctx context.Context, env runner.Env) (string, error) { return "", b.cfg.Service(ctx, copyOf(env)) }
		return runner.NewService(server, b.profile, b.cfg.Retry)
	}
	var s runner.Subject = runner.Function{}
	if b.cfg.Processes {
		s = runner.Process{}
	}
	if b.cfg.Worker {
		return &runner.Worker{Subject: s, Profile: b.workerProfile, Once: b.cfg.Once}
	}
	return s
}

// refreshService gives the next run a new process of the service, if there is a service.
func (b *testbed) refreshService() error {
	if b.service == nil {
		return nil
	}
	return b.service.Refresh()
}

// load makes the database that runs begin with, and lists its sequences.
func (b *testbed) load(empty database) (sequences []sequence, err error) {
	b.database, err = empty.derive(b.ctx, func(sim *simnode.Sim) error {
		if b.cfg.Init != nil {
			initialize := func(ctx context.Context, env runner.Env) (string, error) { return "", b.cfg.Init(ctx, env.URL) }
			if err := b.runner.Visit(b.ctx, sim, initialize); err != nil {
				return err
			}
		}
		if b.cfg.Service != nil { // the service may migrate the database when it starts
			return nil
		}
		return b.listSequences(sim, &sequences)
	})
	if err != nil || b.cfg.Service == nil {
		return sequences, err
	}
	b.unserved = b.database
	return b.serve()
}

func (b *testbed) listSequences(sim *simnode.Sim, sequences *[]sequence) error {
	return b.runner.Maintain(b.ctx, sim, func(conn *pgx.Conn) (err error) {
		*sequences, err = sequencesOf(b.ctx, conn)
		return err
	})
}

// serve starts the service. Runs begin with the database as that leaves it.
func (b *testbed) serve() (sequences []sequence, err error) {
	b.runner.AwaitsService = func() { b.cfg.showProgress(0, "waiting for the service to listen") }
	defer func() { b.runner.AwaitsService = nil }()
	err = b.service.Inspect(b.ctx, b.runner, served{database: b.unserved}, func(sim *simnode.Sim) error { return b.listSequences(sim, &sequences) })
	if errors.Is(err, runner.ErrNeverListens) {
		err = fmt.Errorf("%w. It must listen on %s; %s gives it more time", err, b.cfg.option("the port of Copy.ServiceURL", "$PORT"), b.cfg.option("Timeout", "--timeout"))
	}
	if err != nil {
		return nil, err
	}
	snapshot, err := b.service.Snapshot(b.ctx)
	b.database = newServed(b.unserved, snapshot)
	return sequences, err
}

// serveSlowly is serve for a service that may have been listening before it had migrated its database.
func (b *testbed) serveSlowly() ([]sequence, error) {
	b.profile = profile.New()
	b.profile.StartsSlowly = true
	if err := b.service.StartOver(b.profile); err != nil {
		return nil, err
	}
	return b.serve()
}

// moved returns the database with some sequences moved.
func (b *testbed) moved(d database, moves []move) (database, error) {
	if s, ok := d.(served); ok {
		next := map[string]int64{}
		for _, m := range moves {
			next[m.sequence] = m.First
		}
		s.snapshot = s.snapshot.WithNextValues(next)
		return s, nil
	}
	return d.derive(b.ctx, func(sim *simnode.Sim) error {
		return b.runner.Maintain(b.ctx, sim, func(conn *pgx.Conn) (err error) {
			for _, m := range moves {
				_, failed := conn.Exec(b.ctx, "select setval($1::text::regclass, $2, false)", m.sequence, m.First)
				err = errors.Join(err, failed)
			}
			return err
		})
	})
}

// The definitions of columns whose values come from a sequence, from that or the numbers of
// transactions, and from anywhere.
var (
	fromSequence = regexp.MustCompile(`(?i)\b(nextval\(|identity\b)`)
	fromCounter  = regexp.MustCompile(fromSequence.String() + `|\b(xid8|pg_current_xact_id|txid_current)\b`)
	fromAnywhere = regexp.MustCompile(``)
)

// columns returns, as table.column, the columns with a kind of definition that the database begins
// with, or that a run has made.
func (b *testbed) columns(run *record.Run, definition *regexp.Regexp) map[string]bool {
	rows := []record.Delta{b.database.Rows()}
	for _, commit := range run.Commits {
		rows = append(rows, commit.Rows)
	}
	columns := map[string]bool{}
	for _, delta := range rows {
		for _, row := range delta {
			if name, rest, ok := row.Defines(); ok && definition.MatchString(rest) {
				columns[name] = true
			}
		}
	}
	return columns
}

// diagnose returns further lines on why a copy has failed without a fault, each after a line break. It
// stops the service.
func (b *testbed) diagnose(run *record.Run, number int) (lines string) {
	hasRead := false
	for _, st := range run.StatementsOf(number) {
		hasRead = hasRead || st.UsesData()
		if st.Code != "" && st.Code != "25P02" { // that only follows an earlier error
			lines = fmt.Sprintf("\nThe last SQL error is %s %s, in %q.", st.Code, st.Message, explain.Short(st.SQL))
		}
	}
	if b.service == nil {
		return explain.Hide(lines, run)
	}
	connected, stopErr := b.service.StopAndDiagnose()
	switch {
	case !connected:
		lines = "\nThe service has never connected to the database. It must use " + b.cfg.option("the URL that it is given", "DATABASE_URL") + "."
	case hasRead && lines == "":
		lines = "\nNo statement has failed. If a refusal is the right response, let the request fail only on a status of 500 or more."
	}
	if stopErr != nil {
		lines += "\nThe service was stopped: " + stopErr.Error()
	}
	return explain.Hide(lines, run)
}
