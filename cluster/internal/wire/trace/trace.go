package trace

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// Tracer calls the tracers of one configuration. The zero value calls none. It
// is as safe for concurrent use as they are.
type Tracer struct {
	Batch pgx.BatchTracer    // Batch may be nil.
	Copy  pgx.CopyFromTracer // Copy may be nil.

	query   pgx.QueryTracer
	prepare pgx.PrepareTracer

	endQuery, endPrepare func(context.Context, *pgx.Conn, pgx.TraceQueryEndData)
}

// New returns the tracer of a configuration, whose Tracer may be nil and may be
// one of pgx's other tracers too.
func New(from pgx.QueryTracer) Tracer {
	t := Tracer{query: from}
	if from != nil {
		t.endQuery = from.TraceQueryEnd
	}
	if prepare, ok := from.(pgx.PrepareTracer); ok {
		t.prepare = prepare
		t.endPrepare = func(ctx context.Context, conn *pgx.Conn, data pgx.TraceQueryEndData) {
			prepare.TracePrepareEnd(ctx, conn, pgx.TracePrepareEndData{Err: data.Err})
		}
	}
	t.Batch, _ = from.(pgx.BatchTracer)
	t.Copy, _ = from.(pgx.CopyFromTracer)
	return t
}

// Off reports whether the configuration has no tracer.
func (t *Tracer) Off() bool { return t.query == nil }

// Span is a traced call that must be ended. Ending the zero value does nothing.
// It stays within four words, so that the compiler keeps it in registers.
type Span struct {
	end  func(context.Context, *pgx.Conn, pgx.TraceQueryEndData)
	ctx  context.Context
	conn *pgx.Conn
}

// Context returns the context for what happens within the span, or ctx if there
// is none.
func (s *Span) Context(ctx context.Context) context.Context {
	if s.ctx == nil {
		return ctx
	}
	return s.ctx
}

// Query starts the span of a statement. The arguments are copied:
// the caller may use their slice again.
func (t *Tracer) Query(ctx context.Context, conn *pgx.Conn, sql string, args []any) Span {
	if t.query == nil {
		return Span{}
	}
	data := pgx.TraceQueryStartData{SQL: sql, Args: slices.Clone(args)}
	return Span{end: t.endQuery, ctx: t.query.TraceQueryStart(ctx, conn, data), conn: conn}
}

// Prepare starts the span of a statement's preparation.
func (t *Tracer) Prepare(ctx context.Context, conn *pgx.Conn, name, sql string) Span {
	if t.prepare == nil {
		return Span{}
	}
	data := pgx.TracePrepareStartData{Name: name, SQL: sql}
	return Span{end: t.endPrepare, ctx: t.prepare.TracePrepareStart(ctx, conn, data), conn: conn}
}

// AlreadyPrepared reports a preparation that has needed no round trip.
func (t *Tracer) AlreadyPrepared(ctx context.Context, conn *pgx.Conn, name, sql string) {
	if t.prepare != nil {
		ctx = t.prepare.TracePrepareStart(ctx, conn, pgx.TracePrepareStartData{Name: name, SQL: sql})
		t.prepare.TracePrepareEnd(ctx, conn, pgx.TracePrepareEndData{AlreadyPrepared: true})
	}
}

// End ends the span with a statement's tag and error. Later calls do nothing.
func (s *Span) End(tag pgconn.CommandTag, err error) {
	if was := *s; was.end != nil {
		*s = Span{}
		was.end(was.ctx, was.conn, pgx.TraceQueryEndData{CommandTag: tag, Err: err})
	}
}

// EndCommand ends the span of BEGIN, COMMIT or ROLLBACK. tag is the command in upper case.
func (s *Span) EndCommand(tag string, err error) {
	if err != nil {
		tag = ""
	}
	s.End(pgconn.NewCommandTag(tag), err)
}
