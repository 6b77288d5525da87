package differential_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/sqlstate"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// The statements of a quietCall. $1 is the call's ID, and $2 its row. The call says how long they take.
const (
	quietReadSQL   = "select count(*) from orders where id <> $1 and account = $2"
	quietWriteSQL  = "insert into orders (id, account) values ($1, $2)"
	quietUploadSQL = "insert into orders (id, account, note) values ($1, $2, $3)"
	// takeDBLockSQL and releaseDBLockSQL are quietWriteSQL for a call with a lockAction.
	takeDBLockSQL    = "insert into orders (id, account) select $1, $2 from pg_try_advisory_lock(2)"
	releaseDBLockSQL = "insert into orders (id, account) select $1, $2 from pg_advisory_unlock(2)"

	// takeLockSQL and releaseLockSQL always succeed, and return 1.
	takeLockSQL    = "select pg_try_advisory_lock($1)::int"
	releaseLockSQL = "select pg_advisory_unlock($1)::int"
)

// hotRow is the row of all calls that conflict. Any other call has a row of its own.
const hotRow = -1

// quietResult is what one call has met in one run.
type quietResult struct {
	quietCall
	period
	id int64
	// previous is the preceding call of the same activity, or nil.
	previous *quietResult
	running  bool
	err      error
	// freeSessions counts, for each server, the sessions that the program had used and left free when the call
	// began. Earlier calls that were waiting for a session are subtracted.
	freeSessions []int
	// hasUnprovenSession is set if one of those sessions may have been too old for the call's handle.
	hasUnprovenSession bool
	// runs has each run of the call's statement, and commits counts its row at the end.
	runs    []statementRun
	commits int
}

// statementRun is a statement of a quietCall that a server has accepted.
type statementRun struct {
	sessionFacts
	args []int64
}

func (r *quietResult) String() string {
	var servers []int
	for _, run := range r.runs {
		servers = append(servers, run.serverNumber)
	}
	text := fmt.Sprintf("%v: call %d, %v; free sessions %v; ran on %v", r.period, r.id, r.quietCall, r.freeSessions, servers)
	if r.err != nil {
		text += "; " + strings.ReplaceAll(r.err.Error(), "\n", " | ")
	}
	return text
}

func (r *quietResult) timedOut() bool {
	return r.err != nil && r.timeout > 0 && r.length() >= r.timeout
}

// timedOutFor returns for how long the activity's calls had timed out without a session when this one began.
func (r *quietResult) timedOutFor() time.Duration {
	first := r
	for first.previous != nil && errors.Is(first.previous.err, cluster.ErrNoNode) {
		first = first.previous
	}
	return r.from - first.from
}

// args returns the values that the server must get. The note's length stands for the note.
func (r *quietResult) args() []int64 {
	args := []int64{r.id, 1000 + r.id}
	if r.conflicts > 0 {
		args[1] = hotRow
	}
	if r.noteBytes > 0 {
		args = append(args, int64(r.noteBytes))
	}
	return args
}

// quietHistory is all that one run of a quietProgram has shown. The environment's mutex guards it during the run.
type quietHistory struct {
	// calls are by their IDs, which follow the order of the activities.
	calls []*quietResult
	// lastUser has the call that has last used each session.
	lastUser map[*fakeSession]*quietResult
	log      strings.Builder
}

func (h *quietHistory) String() string {
	var lines []string
	for _, r := range h.calls {
		lines = append(lines, r.String())
	}
	return strings.Join(lines, "\n")
}

// quietStatement knows the statements of a quietCall.
func quietStatement(sql string) *fakeStatement {
	statement := &fakeStatement{tag: "INSERT 0 1", params: strings.Count(sql, "$"), hasNote: sql == quietUploadSQL}
	switch sql {
	case quietReadSQL:
		statement.tag, statement.columns = "SELECT 1", 1
	case quietWriteSQL, quietUploadSQL, takeDBLockSQL, releaseDBLockSQL:
	case takeLockSQL, releaseLockSQL:
		statement = query(1, func(s *fakeSession) []any {
			s.hasLock = sql == takeLockSQL
			return []any{int64(1)}
		})
		statement.params = 1
		return statement
	default:
		return nil
	}
	statement.run = func(s *fakeSession, args []int64) ([]any, string) {
		h := s.env.quiet
		call := h.calls[args[0]]
		call.runs = append(call.runs, statementRun{s.sessionFacts, args})
		h.lastUser[s] = call
		if call.dbLock != "" {
			s.hasDBLock = call.dbLock == takesDBLock
		}
		s.busyFor += call.statementTime()
		switch {
		case len(call.runs) <= call.conflicts:
			return nil, sqlstate.SerializationFailure
		case call.writes:
			return s.insert(args)
		default:
			return []any{args[1]}, ""
		}
	}
	return statement
}

// quietRun is one run of a quietProgram, in virtual time.
type quietRun struct {
	t *testing.T
	*quietProgram
	onPgx   bool
	env     *environment
	history *quietHistory
	client  client
	began   time.Time
	// lastHandleAt is when a call may last have found no idle handle of database/sql. env's mutex guards it.
	lastHandleAt time.Time
}

func (p *quietProgram) run(t *testing.T, onPgx bool) *quietHistory {
	h := &quietHistory{lastUser: map[*fakeSession]*quietResult{}}
	synctest.Test(t, func(t *testing.T) {
		r := quietRun{t: t, quietProgram: p, onPgx: onPgx, history: h}
		r.startServers()
		r.began = time.Now()
		if onPgx {
			r.openPgx()
		} else {
			r.openDriver()
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		defer time.AfterFunc(p.end()+hangTimeout, cancel).Stop()
		require.NoError(t, r.client.ping(ctx), p.replayCommand())
		r.runActivities(ctx)
		virtualtime.Sleep(probeInterval) // for writes that are still on their way
		r.env.locked(func() {
			for _, call := range h.calls {
				call.commits = r.env.commits[call.id]
			}
		})
	})
	return h
}

func (r *quietRun) now() time.Duration          { return time.Since(r.began) }
func (r *quietRun) sleepUntil(at time.Duration) { virtualtime.Sleep(at - r.now()) }

// startServers starts a server each hour, so that their order by uptime is that of their numbers.
func (r *quietRun) startServers() {
	r.env = newEnvironment(r.t, r.setup)
	r.env.quiet = r.history
	if r.setup.replication == "" {
		return
	}
	for _, server := range r.env.servers {
		server.startedAt = time.Now()
		server.system += server.number
		virtualtime.Sleep(time.Hour)
	}
}

// afterConnect returns the program's hook, or nil.
func (r *quietRun) afterConnect() func(context.Context, *pgx.Conn) error {
	if len(r.hook) == 0 {
		return nil
	}
	return func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, strings.Join(r.hook, "; "))
		return err
	}
}

func (r *quietRun) openPgx() {
	dsn := r.env.dsn()
	if r.setup.servers > 1 {
		dsn += " target_session_attrs=read-write"
	}
	config, err := pgxpool.ParseConfig(dsn)
	require.NoError(r.t, err)
	config.ConnConfig.DialFunc, config.ConnConfig.LookupFunc = r.env.dial, lookupNothing
	if r.api == viaDatabaseSQL {
		var options []stdlib.OptionOpenDB
		if hook := r.afterConnect(); hook != nil {
			options = append(options, stdlib.OptionAfterConnect(hook))
		}
		r.client = newSQLClient(r.t, r.program.open(stdlib.GetConnector(*config.ConnConfig, options...)))
		return
	}
	config.MaxConns, config.AfterConnect = 16, r.afterConnect() // the driver's default
	p, err := pgxpool.NewWithConfig(context.Background(), config)
	require.NoError(r.t, err)
	r.t.Cleanup(p.Close)
	r.client = poolClient{p}
	if r.api == viaSQLOnPool {
		db := stdlib.OpenDBFromPool(p)
		db.SetMaxOpenConns(r.program.maxOpen)
		r.client = newSQLClient(r.t, db)
	}
}

func (r *quietRun) openDriver() {
	config, err := cluster.ParseConfig(r.env.dsn() + r.driverKeys())
	require.NoError(r.t, err)
	config.DialFunc, config.AfterConnect, config.Seed = r.env.dial, r.afterConnect(), r.seed
	config.Logger = slog.New(slog.NewTextHandler(&r.history.log, &slog.HandlerOptions{ReplaceAttr: timeSince(r.began)}))
	c, closeClient, err := openConfig(r.t, config, r.api != viaPool, r.program)
	require.NoError(r.t, err)
	r.client = c
	r.t.Cleanup(closeClient)
}

// runActivities runs the activities and the faults, until all have ended.
func (r *quietRun) runActivities(ctx context.Context) {
	calls := make([][]*quietResult, len(r.activities))
	for i, a := range r.activities {
		var previous *quietResult
		for range a.count {
			previous = &quietResult{quietCall: a.call, id: int64(len(r.history.calls)), previous: previous}
			calls[i], r.history.calls = append(calls[i], previous), append(r.history.calls, previous)
		}
	}
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(r.runFaults) // ends with the last fault
	for i, a := range r.activities {
		run := func() {
			for n, call := range calls[i] {
				r.sleepUntil(a.at + time.Duration(n)*a.interval)
				r.call(ctx, call)
			}
		}
		if r.sequential {
			run()
		} else {
			running.Go(run) // ends with its calls, or by hangTimeout
		}
	}
}

func (r *quietRun) runFaults() {
	set := func(f connectFault) {
		r.env.apply(func(e *environment) {
			for server, a := range e.addresses {
				if f.hits(server) {
					a.refusal, a.dialTime, a.loginTime = f.refusal, f.dialTime, f.loginTime
				}
			}
		})
	}
	for _, f := range r.faults {
		r.sleepUntil(f.from)
		set(f)
		r.sleepUntil(f.to)
		set(connectFault{server: allServers})
	}
}

// call runs a call, and records its result.
func (r *quietRun) call(ctx context.Context, call *quietResult) {
	if call.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, call.timeout)
		defer cancel()
	}
	r.env.locked(func() {
		if r.mayOpenHandle() {
			r.lastHandleAt = time.Now()
		}
		r.countFreeSessions(call)
		call.from, call.running = r.now(), true
	})
	err := r.runForm(ctx, call)
	r.env.locked(func() { call.to, call.running, call.err = r.now(), false, err })
}

// mayOpenHandle reports whether a call that begins now may find no idle handle. Others that begin at the same
// instant may not have taken theirs yet.
func (r *quietRun) mayOpenHandle() bool {
	rivals := 0
	for _, call := range r.history.calls {
		if call.running && call.from == r.now() {
			rivals++
		}
	}
	c, ok := r.client.(sqlClient)
	return ok && c.db.Stats().Idle <= rivals
}

// countFreeSessions records the free sessions for a call that begins now.
func (r *quietRun) countFreeSessions(call *quietResult) {
	h, waiting := r.history, 0
	for _, earlier := range h.calls {
		if earlier.running && len(earlier.runs) == 0 {
			waiting++
		}
	}
	call.freeSessions = slices.Repeat([]int{-waiting}, r.setup.servers)
	for s, user := range h.lastUser {
		beingReset := user.form == underConnLock && r.now()-user.to < resetRoundTrips*(roundTripTime+r.setup.farthest())
		reserved := !r.onPgx && s.hasDBLock && call.dbLock == "" // the driver runs no other work there
		if open, _ := s.conn.state(); open && !user.running && !user.timedOut() && !beingReset && !reserved {
			call.freeSessions[s.serverNumber]++
			isUnproven := s.loggedInAt.Before(r.lastHandleAt) && time.Since(s.loggedInAt) > unprovenAge
			call.hasUnprovenSession = call.hasUnprovenSession || isUnproven
		}
	}
}

// resetRoundTrips are for the reset of a session and for its hook.
const resetRoundTrips = 6

func (r *quietRun) runForm(ctx context.Context, call *quietResult) error {
	work := func(ctx context.Context, run runner) error {
		err := call.runStatement(ctx, run)
		if err != nil || call.hold == 0 {
			return err
		}
		virtualtime.Sleep(call.hold)
		return call.runStatement(ctx, run)
	}
	switch {
	case call.form == inAutocommit && !r.onPgx:
		return work(ctx, r.client.run)
	case call.form == inAutocommit:
		return call.retryConflicts(func() error { return work(ctx, r.client.run) })
	case call.form == underConnLock:
		return r.client.inSession(ctx, func(run runner) error { return withLock(ctx, run, work) })
	case call.form == inRunTx && !r.onPgx:
		return r.runTx(ctx, work)
	}
	return call.retryConflicts(func() error { return r.inTx(ctx, call.form == inSnapshotTx, work) })
}

// retryConflicts is the program's own retry loop.
func (c quietCall) retryConflicts(attempt func() error) error {
	for { // each call has a limited number of conflicts
		err := attempt()
		if codeOf(err) != sqlstate.SerializationFailure || c.conflicts == 0 {
			return err
		}
	}
}

// quietWork runs the statements of a call.
type quietWork func(context.Context, runner) error

func withLock(ctx context.Context, run runner, work quietWork) error {
	if _, err := run(ctx, takeLockSQL, 1); err != nil {
		return err
	}
	if err := work(ctx, run); err != nil {
		return err
	}
	_, err := run(ctx, releaseLockSQL, 1)
	return err
}

// inTx runs a transaction. That of database/sql has no deadline of its own; see unwatchedTxClient.
func (r *quietRun) inTx(ctx context.Context, snapshot bool, work quietWork) error {
	var sqlOptions sql.TxOptions
	var pgxOptions pgx.TxOptions
	if snapshot {
		sqlOptions = sql.TxOptions{Isolation: sql.LevelRepeatableRead, ReadOnly: true}
		pgxOptions = pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly}
	}
	if c, ok := r.client.(poolClient); ok {
		return pgx.BeginTxFunc(ctx, c.pool, pgxOptions, func(tx pgx.Tx) error { return work(ctx, poolRunner(tx)) })
	}
	tx, err := r.client.(sqlClient).db.BeginTx(context.WithoutCancel(ctx), &sqlOptions)
	if err != nil {
		return err
	}
	if err := work(ctx, sqlRunner(tx)); err != nil {
		_ = tx.Rollback() // the first error counts
		return err
	}
	return tx.Commit()
}

// runTx lets the driver retry a transaction.
func (r *quietRun) runTx(ctx context.Context, work quietWork) error {
	c, ok := r.client.(sqlClient)
	if !ok {
		return cluster.Retry(ctx, nil, func(ctx context.Context) error { return r.inTx(ctx, false, work) })
	}
	return driver.RunTx(context.WithoutCancel(ctx), c.db, nil, func(attempt context.Context, tx *sql.Tx) error {
		if deadline, ok := ctx.Deadline(); ok {
			var cancel context.CancelFunc
			attempt, cancel = context.WithDeadline(attempt, deadline)
			defer cancel()
		}
		return work(attempt, sqlRunner(tx))
	})
}

// runStatement runs the call's statement once. A read returns its row.
func (r *quietResult) runStatement(ctx context.Context, run runner) (err error) {
	values := r.args()
	id, row := r.idType.of(values[0]), r.idType.of(values[1])
	if r.idType == streamedID || r.idType == inPlaceID {
		id = values[0] // the server finds the call by it, also if the row is wrong
	}
	switch {
	case r.dbLock == takesDBLock:
		_, err = run(ctx, takeDBLockSQL, id, row)
	case r.dbLock == releasesDBLock:
		_, err = run(ctx, releaseDBLockSQL, id, row)
	case r.noteBytes > 0:
		_, err = run(ctx, quietUploadSQL, id, row, make([]byte, r.noteBytes))
	case r.writes:
		_, err = run(ctx, quietWriteSQL, id, row)
	default:
		var got int64
		if got, err = run(ctx, quietReadSQL, id, row); err == nil && got != values[1] {
			err = fmt.Errorf("the read has returned %d instead of %d", got, values[1])
		}
	}
	return err
}

// of returns an argument with a value.
func (t idType) of(n int64) any {
	switch t {
	case namedID:
		return integerValuer(n)
	case structID:
		return structValuer{n}
	case structPointerID:
		return &structValuer{n}
	case streamedID:
		return streamValuer{strings.NewReader(strconv.FormatInt(n, 10))}
	case inPlaceID:
		return &inPlaceValuer{n + inPlaceOffset}
	default:
		return n
	}
}

type integerValuer int64

func (v integerValuer) Value() (sqldriver.Value, error) { return int64(v), nil }

type structValuer struct{ n int64 }

func (v structValuer) Value() (sqldriver.Value, error) { return v.n, nil }

// streamValuer yields 0 once its stream is empty.
type streamValuer struct{ stream io.Reader }

func (v streamValuer) Value() (sqldriver.Value, error) {
	text, err := io.ReadAll(v.stream)
	n, _ := strconv.ParseInt(string(text), 10, 64)
	return n, err
}

// inPlaceValuer subtracts inPlaceOffset each time that it is asked.
type inPlaceValuer struct{ n int64 }

const inPlaceOffset = 1 << 20

func (v *inPlaceValuer) Int64Value() (pgtype.Int8, error) {
	v.n -= inPlaceOffset
	return pgtype.Int8{Int64: v.n, Valid: true}, nil
}
