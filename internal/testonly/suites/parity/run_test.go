package parity_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
)

// A record is what one step has done.
type record struct {
	result
	err        error
	roundTrips []string
	sessionState
	// neighbourChange has the settings of the pooler's other client, if they have changed.
	neighbourChange string
	// afresh is set if pgx had to forget the types of the step's texts.
	afresh bool
}

// hasDescribed reports whether one of the step's round trips has described a text, and the step has succeeded.
func (r record) hasDescribed() bool {
	return r.err == nil && slices.ContainsFunc(r.roundTrips, func(sent string) bool { return strings.HasSuffix(sent, "PDS") })
}

// failedToEncode reports whether the step has failed in the client, as it does for an argument of the wrong type.
func (r record) failedToEncode() bool { return strings.HasPrefix(errorClass(r.err), clientError) }

// mayBeOutdated reports whether the step has failed with an error that an outdated statement can cause.
// The error of a function's RAISE isn't one.
func (r record) mayBeOutdated() bool {
	refusal, ok := errors.AsType[*pgconn.PgError](r.err)
	if !ok || refusal.Routine == "exec_stmt_raise" {
		return false
	}
	return slices.Contains([]string{"08", "0A", "22", "42"}, refusal.Code[:2])
}

// A run is a program's client with its connection, on fresh tables.
type run struct {
	t       *testing.T
	server  *server
	network network
	client  client
	// conn is the connection of a run on pgx.
	conn *pgx.Conn
	// neighbour is nil without a pooler.
	neighbour *neighbour
}

func newRun(t *testing.T, srv *server) *run {
	r := &run{t: t, server: srv}
	if srv.pooler != nil {
		srv.pooler.closeSessions(t)
		r.neighbour = srv.pooler.connectNeighbour(t)
	}
	return r
}

func (p program) dsn(srv *server) string {
	return srv.dsn + "&pool_max_conns=1&default_query_exec_mode=" + string(p.mode)
}

func startOnDriver(t *testing.T, srv *server, p program) *run {
	r := newRun(t, srv)
	config, err := cluster.ParseConfig(p.dsn(srv) + *keysFlag)
	require.NoError(t, err)
	config.DialFunc = r.network.dial
	if p.api == sqlAPI {
		return r.start(newSQLClient(sql.OpenDB(driver.NewConnector(config))))
	}
	pool, err := cluster.Open(t.Context(), config)
	require.NoError(t, err)
	return r.start(&pgxClient{pool: pool, acquire: func(ctx context.Context) (pgxConn, error) { return pool.Acquire(ctx) }})
}

func startOnPgx(t *testing.T, srv *server, p program) *run {
	r := newRun(t, srv)
	config, err := pgxpool.ParseConfig(p.dsn(srv))
	require.NoError(t, err)
	config.ConnConfig.DialFunc = r.network.dial
	config.AfterConnect = func(_ context.Context, conn *pgx.Conn) error {
		r.conn = conn
		return nil
	}
	if p.api == sqlAPI {
		return r.start(newSQLClient(stdlib.OpenDB(*config.ConnConfig, stdlib.OptionAfterConnect(config.AfterConnect))))
	}
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	return r.start(&pgxClient{pool: pool, acquire: func(ctx context.Context) (pgxConn, error) { return pool.Acquire(ctx) }})
}

func newSQLClient(db *sql.DB) *sqlClient {
	db.SetMaxOpenConns(1)
	return &sqlClient{db: db}
}

// start resets the tables and opens the connection. The first statements pay for what a connection
// asks only once.
func (r *run) start(c client) *run {
	r.client = c
	r.server.exec(r.t, resetSQL)
	for range 2 {
		require.NoError(r.t, r.do(step{call: callQuery, sql: warmUpSQL, args: []any{1}}).err)
	}
	return r
}

const warmUpSQL = "select $1::int"

func (r *run) do(s step) (rec record) {
	r.network.takeRoundTrips()
	rec.result, rec.err = r.client.do(r.t.Context(), s)
	rec.roundTrips = r.network.takeRoundTrips()
	rec.sessionState = r.server.observe(r.t, &r.network)
	if r.neighbour != nil && (rec.txStatus == idle || rec.txStatus == closed) { // a transaction may have the only session
		rec.neighbourChange = r.neighbour.change(r.t)
	}
	return rec
}

func (r *run) close() {
	r.client.close(r.t.Context())
	if r.neighbour != nil {
		require.NoError(r.t, r.neighbour.conn.Close(r.t.Context()))
	}
}

// doAfresh makes pgx forget the types that it has for the step's texts, and then does the step.
func (r *run) doAfresh(s step) record {
	texts := s.queries()
	switch s.call {
	case callPrepare:
		texts = []step{s}
	case callCopyFrom: // pgx has the server describe this text
		texts = []step{{sql: fmt.Sprintf("select %q from %q", s.copy.column, s.copy.table)}}
	}
	return r.doRefreshing(s, texts)
}

func (r *run) doRefreshing(s step, texts []step) record {
	for _, q := range texts {
		if err := r.refresh(q, s.call == callPrepare); err != nil {
			return record{err: err, sessionState: r.server.observe(r.t, &r.network), afresh: true}
		}
	}
	rec := r.do(s)
	rec.afresh = true
	return rec
}

// doWithOneAfresh returns a doAfresh for only entry i of a batch.
func doWithOneAfresh(i int) func(*run, step) record {
	return func(r *run, s step) record { return r.doRefreshing(s, s.batch[i:i+1]) }
}

// doTwice does a step, and does it afresh if an outdated statement may have caused its error. The
// first run leaves only its effects on sequences.
func (r *run) doTwice(s step) record {
	isInTx := r.conn.PgConn().TxStatus() == byte(inTx)
	if isInTx {
		require.NoError(r.t, r.conn.PgConn().Exec(r.t.Context(), "savepoint first_run").Close())
	}
	if first := r.do(s); !first.mayBeOutdated() {
		return first
	}
	if isInTx {
		require.NoError(r.t, r.conn.PgConn().Exec(r.t.Context(), "rollback to first_run").Close())
	}
	return r.doAfresh(s)
}

func (r *run) refresh(q step, isPrepare bool) error {
	ctx := r.t.Context()
	// pgx drops a text from its caches after any error. This one occurs before anything is sent.
	// The second call deallocates the statement.
	const tooManyArgs = 9
	for range 2 {
		_, _ = r.conn.Exec(ctx, rewritten(q), append([]any{pgx.QueryExecMode(0)}, make([]any, tooManyArgs)...)...)
	}

	name, prepared := r.client.nameOf(q.sql)
	if !prepared {
		if isPrepare {
			return r.conn.Deallocate(ctx, statementName(q.sql)) // an earlier transaction may have left it
		}
		return nil
	}
	// stdlib counts a statement's users by the address of its description, so that is updated in place.
	old, err := r.conn.Prepare(ctx, name, q.sql)
	if err != nil {
		return err
	}
	if err := r.conn.PgConn().Deallocate(ctx, old.Name); err != nil {
		return err
	}
	current, err := r.conn.PgConn().Prepare(ctx, old.Name, q.sql, nil)
	if err == nil {
		*old = *current
	}
	return err
}

// rewritten returns the text that the server gets for a step.
func rewritten(s step) string {
	if !s.hasNamedArgs() {
		return s.sql
	}
	sql, _, _ := pgx.NamedArgs{}.RewriteQuery(context.Background(), nil, s.sql, nil)
	return sql
}

// doUnprepared does a step as if the program had never prepared its text.
func (r *run) doUnprepared(s step) record {
	s.sql += " "
	s.prepared = false
	return r.do(s)
}

// doUnchecked does a Prepare that sends nothing.
func (r *run) doUnchecked(s step) record {
	r.client.(*sqlClient).skipsPrepare = true
	return r.do(s)
}

// doCheckingCommit turns the tag ROLLBACK of a COMMIT into the error that Tx.Commit returns for it.
func (r *run) doCheckingCommit(s step) record {
	hasFailed := r.conn.PgConn().TxStatus() == byte(failedTx)
	rec := r.do(s)
	if hasFailed && rec.err == nil {
		rec.result, rec.err = result{}, pgx.ErrTxCommitRollback
	}
	return rec
}

func (r *run) doBySimpleProtocol(s step) record {
	s.args = []any{pgx.QueryExecModeSimpleProtocol}
	return r.do(s)
}
