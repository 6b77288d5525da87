package exchange

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/causal"
	"github.com/anywriter/anywriter/cluster/internal/commitfence"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/cluster/internal/wire/bundle"
	"github.com/anywriter/anywriter/cluster/internal/wire/pgxfield"
	"github.com/anywriter/anywriter/cluster/internal/wire/prepared"
	"github.com/anywriter/anywriter/cluster/internal/wire/trace"
)

// ServerConn is a pooled connection with its prepared statements and its encoder. It has
// one user at a time.
type ServerConn struct {
	*topology.Conn
	Stmts    *prepared.Cache
	Preparer *prepared.Preparer
	Causal   causal.Server

	// Prepared is set if the application has used PREPARE or has had the *pgx.Conn. Reset then
	// deallocates all statements.
	Prepared bool
	// Loaded is set if the application has used LOAD, which Reset can't undo.
	Loaded bool
	// RowBuffer holds the rows of a Native statement that were read ahead.
	RowBuffer RowBuffer
	// LastError is the latest error that the server has sent.
	LastError *pgconn.PgError

	fence     *commitfence.Fence
	pgxFields *pgxfield.Fields
	tracer    trace.Tracer
	encoder   pgx.ExtendedQueryBuilder
	bundle    *bundle.Bundle

	// backendPID identifies the server session in which the checkout has left state. It is
	// set only behind a pooler.
	backendPID string
	// timelineCheck precedes the present autocommit statement if it is due; see checkTimeline.
	timelineCheck topology.TimelineCheck
	// names maps the names of the checkout's Prepare tasks to their texts.
	names map[string]string
	// hooksPrepareNothing is set once a reset has found no statement of a login hook to deallocate.
	hooksPrepareNothing bool
}

// Attach returns the ServerConn of a new connection, for topology.Config.
func Attach(conn *topology.Conn, f *commitfence.Fence, fields *pgxfield.Fields) *ServerConn {
	config := conn.Node.ConnConfig()
	stmts := prepared.NewCache(config.StatementCacheCapacity)
	return &ServerConn{
		Conn: conn, Stmts: stmts, Preparer: prepared.New(conn.PG, stmts), Causal: causal.NewServer(conn),
		fence: f, pgxFields: fields, tracer: trace.New(config.Tracer), bundle: bundle.New(conn.PG, fields),
	}
}

// Checkout returns the ServerConn of a connection that has just been leased.
func Checkout(conn *topology.Conn) *ServerConn {
	sc := conn.Attachment.(*ServerConn)
	sc.backendPID, sc.names = "", nil
	return sc
}

// Refused implements topology.Attachment.
func (sc *ServerConn) Refused(err *pgconn.PgError) {
	sc.LastError = err
	sc.bundle.Refused(err)
}

// BehindPooler reports whether the connection leads to a pooler. The pooler's mode is unknown,
// so the next flush may reach another server session.
func (sc *ServerConn) BehindPooler() bool { return sc.Preparer.Pooled() || sc.Pooled() }

// readBackendPID reads the process ID of the server session that a flush has reached, and
// returns an error if it isn't the expected one.
func (sc *ServerConn) readBackendPID(b *bundle.Bundle) error {
	pid, err := b.Value()
	switch {
	case err == nil:
		sc.backendPID = pid
		return nil
	case pgerr.Code(err) != prepared.CodeWrongPID:
		return err
	}
	return ErrServerSessionChanged
}

// describe returns the server's description of a text. If named is set and there is no pooler,
// the statement stays prepared. begin, if not empty, is sent first in the same flush.
func (sc *ServerConn) describe(ctx context.Context, sql, begin string, named bool) (*prepared.Entry, error) {
	span := sc.tracer.Prepare(ctx, sc.Pgx, "", sql)
	ctx = span.Context(ctx)
	entry, err := sc.Preparer.Describe(ctx, prepared.Request{
		SQL: sql, Begin: begin, Named: named, Dedicated: sc.Node.Profile().Name == "dsql",
		TraceBegin: func() trace.Span { return sc.tracer.Query(ctx, sc.Pgx, begin, nil) },
	})
	span.End(pgconn.CommandTag{}, err)
	return entry, err
}

// encode encodes the arguments for a described statement, or by their Go types
// if desc is nil. A panicking Valuer becomes an error: a panic that passes
// through database/sql leaks its connection.
func (sc *ServerConn) encode(desc *pgconn.StatementDescription, args []any) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = &EncodePanic{Value: r}
		}
	}()
	if desc != nil && len(desc.ParamOIDs) != len(args) {
		return fmt.Errorf("expected %d arguments, got %d", len(desc.ParamOIDs), len(args))
	}
	return sc.encoder.Build(sc.Pgx.TypeMap(), desc, args)
}

// execSimple runs BEGIN, COMMIT or ROLLBACK by the simple protocol, which needs one message
// instead of five. If the command completed before the connection broke, execSimple returns
// its tag with the error.
func (sc *ServerConn) execSimple(ctx context.Context, sql string) (tag pgconn.CommandTag, err error) {
	results := sc.PG.Exec(ctx, sql)
	if results.NextResult() {
		tag, _ = results.ResultReader().Close() // repeats the error, if any
	}
	return tag, results.Close()
}

// Rollback sends ROLLBACK by itself.
func (sc *ServerConn) Rollback(ctx context.Context) error {
	span := sc.tracer.Query(ctx, sc.Pgx, "rollback", nil)
	_, err := sc.execSimple(span.Context(ctx), "rollback")
	span.EndCommand("ROLLBACK", err)
	return err
}
