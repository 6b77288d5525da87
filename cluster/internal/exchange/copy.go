package exchange

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/cluster/internal/wire/copystream"
)

// Copy is a COPY FROM STDIN whose rows come from the application.
type Copy struct {
	Table   pgx.Identifier
	Columns []string
	Source  pgx.CopyFromSource

	progress copystream.Progress
}

// SQL returns the statement.
func (c *Copy) SQL() string {
	return "copy " + c.Table.Sanitize() + " (" + c.columnList() + ") from stdin binary"
}

func (c *Copy) columnList() string {
	quoted := make([]string, len(c.Columns))
	for i, name := range c.Columns {
		quoted[i] = pgx.Identifier{name}.Sanitize()
	}
	return strings.Join(quoted, ", ")
}

func (c *Copy) send(ctx context.Context, x *Exchange) (err error) {
	x.ReadOnly = false
	x.applyClass(x.Class())
	if t := x.Conn.tracer.Copy; t != nil {
		ctx = t.TraceCopyFromStart(ctx, x.Conn.Pgx, pgx.TraceCopyFromStartData{TableName: c.Table, ColumnNames: c.Columns})
		defer func() {
			t.TraceCopyFromEnd(ctx, x.Conn.Pgx, pgx.TraceCopyFromEndData{CommandTag: x.Result.Tag, Err: c.WrapSourceError(err)})
		}()
	}
	if err := x.checkServer(ctx); err != nil {
		return err
	}
	// The types are never cached: the server would accept the bytes of an outdated type of
	// the same size. The round trip also finds a dead connection while the source is unread.
	entry, err := x.describeOther(ctx, "select "+c.columnList()+" from "+c.Table.Sanitize(), pgx.QueryExecModeDescribeExec)
	if err != nil {
		return err
	}
	stream := copystream.New(c.Source, x.Conn.Pgx.TypeMap(), entry.Desc.Fields)
	if err := x.checkTimelineAhead(ctx); err != nil {
		return err
	}
	x.markSent()
	x.Result.Tag, err = stream.Send(ctx, x.Conn.PG, x.SQL)
	c.progress = stream.Progress
	if err != nil {
		x.releasePoolerSession(ctx)
	}
	return err
}

// WrapSourceError adds the source's error, if any, to the error of the COPY. The outcome must
// be decided without it: the source may be a query, whose SQLSTATE says nothing about this
// server.
func (c *Copy) WrapSourceError(err error) error {
	if err == nil || c.progress.Err == nil {
		return err
	}
	return fmt.Errorf("%w: %w", err, c.progress.Err)
}

// InputConsumed reports whether the statement has used up input that another attempt would need.
func (r *Request) InputConsumed() bool {
	c, ok := r.Task.(*Copy)
	return ok && c.progress.Begun
}

// unfinishedCopy reports whether the statement is a COPY whose end was never sent, so that
// the server can't have committed it.
func (r *Request) unfinishedCopy() bool {
	c, ok := r.Task.(*Copy)
	return ok && !c.progress.Ended
}
