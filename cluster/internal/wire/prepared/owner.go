package prepared

import (
	"context"
	"errors"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/internal/isolation"
	"github.com/anywriter/anywriter/internal/pgpool"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// owner says whether the server session belongs to the connection or to a pooler. Only in the
// first case does a later flush find the statements that an earlier one has prepared.
type owner uint8

const (
	unknown    owner = iota // the process ID hasn't been queried, or the query may succeed next time
	assumed                 // treated like connection: the server refuses the query, or the engine needs none
	connection              // the process ID matches the login's
	pooler                  // a pooler has handled the login
)

// pidSQL returns the process ID of the server session.
const pidSQL = "select pg_catalog.pg_backend_pid()"

// BackendPIDQuery returns a query for the process ID of the server session. With an expected
// ID the query fails with the SQLSTATE CodeWrongPID in any other session, and the server
// skips the rest of the flush.
func BackendPIDQuery(expected string) string {
	if expected == "" {
		return pidSQL
	}
	return pidSQL + " / (pg_catalog.pg_backend_pid() = " + expected + ")::pg_catalog.int4"
}

// CodeWrongPID is the SQLSTATE of a BackendPIDQuery that runs in an unexpected session.
const CodeWrongPID = sqlstate.DivisionByZero

// ownerOf compares the process ID of the session with the one of the login. A pooler
// invents the latter, because clients use it to cancel statements, whichever session
// runs them.
func ownerOf(result string, login uint32) owner {
	pid, err := strconv.ParseInt(result, 10, 64)
	switch {
	case err != nil:
		return assumed
	case uint32(pid) == login:
		return connection
	default:
		return pooler
	}
}

// queryOwner queries the process ID in a separate flush.
func (p *Preparer) queryOwner(ctx context.Context) error {
	result := isolation.Query(ctx, p.conn, pidSQL)
	if result.Err != nil {
		return result.Err
	}
	p.setOwner(result)
	return nil
}

// queryOwnerBehindPgpool is queryOwner outside a transaction, where a server's error does no harm. It
// ends the transaction that Pgpool-II may report afterwards.
func (p *Preparer) queryOwnerBehindPgpool(ctx context.Context) error {
	if err := p.queryOwner(ctx); err != nil {
		if _, ok := errors.AsType[*pgconn.PgError](err); p.conn.IsClosed() || !ok {
			return err
		}
		p.setOwner(&pgconn.Result{Err: err})
		return p.rollback(ctx)
	}
	if p.conn.TxStatus() == 'I' {
		return nil
	}
	return pgpool.EndOwnTx(ctx, p.conn)
}

// sendOwnerQuery makes pidSQL the first request of a pipeline.
func (p *Preparer) sendOwnerQuery(pipe *pgconn.Pipeline) {
	queries := []string{pidSQL}
	if isolation.MustBeNamed(p.conn) {
		queries = []string{isolation.Begin, pidSQL, isolation.Commit}
	}
	for _, sql := range queries {
		pipe.SendQueryParams(sql, nil, nil, nil, nil)
	}
	pipe.SendPipelineSync()
}

// errOwnerTxAborted says that the server has refused pidSQL inside the transaction of sendOwnerQuery.
var errOwnerTxAborted = errors.New("prepare: the query for the process ID has aborted its transaction")

// readOwner reads the results of sendOwnerQuery. A server's error, such as that for an unknown
// function, isn't returned unless it has ended the session.
func (p *Preparer) readOwner(pipe *pgconn.Pipeline) error {
	for {
		res, err := pipe.GetResults()
		if _, ok := errors.AsType[*pgconn.PgError](err); ok && !p.conn.IsClosed() {
			p.setOwner(&pgconn.Result{Err: err})
		} else if err != nil {
			return err
		}
		switch res := res.(type) {
		case *pgconn.ResultReader:
			result := res.Read()
			if result.Err != nil && p.conn.IsClosed() {
				return result.Err
			}
			if result.Err != nil || !isTxCommand(result.CommandTag) {
				p.setOwner(result)
			}
		case *pgconn.PipelineSync:
			if p.conn.TxStatus() == 'E' {
				return errOwnerTxAborted
			}
			return nil
		case nil:
			if err == nil {
				return errNoDescription
			}
		}
	}
}

func isTxCommand(tag pgconn.CommandTag) bool {
	return tag.String() == "BEGIN" || tag.String() == "COMMIT"
}

func (p *Preparer) setOwner(result *pgconn.Result) {
	var pgErr *pgconn.PgError
	switch {
	case errors.As(result.Err, &pgErr) && !sqlstate.IsLastingRefusal(pgErr.Code):
		p.owner = unknown
	case len(result.Rows) == 1 && len(result.Rows[0]) == 1:
		p.owner = ownerOf(string(result.Rows[0][0]), p.conn.PID())
	default:
		p.owner = assumed
	}
}
