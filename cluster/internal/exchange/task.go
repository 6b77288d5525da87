package exchange

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/wire/prepared"
)

// BeginOnly sends the pending BEGIN by the simple protocol, and nothing else.
type BeginOnly struct{}

func (BeginOnly) send(ctx context.Context, x *Exchange) error {
	x.markSent()
	return x.SendBegin(ctx)
}

// Prepare describes a text, and makes Name refer to it until the checkout ends. The name isn't
// sent to the server, so nothing has to be cleaned up behind a pooler.
type Prepare struct {
	Name, SQL string
	// Desc is set when the task succeeds.
	Desc *pgconn.StatementDescription
}

func (p *Prepare) send(ctx context.Context, x *Exchange) error {
	if err := x.sendCheckedBegin(ctx); err != nil {
		return err
	}
	entry, err := x.describeOther(ctx, p.SQL, pgx.QueryExecModeDescribeExec)
	if err != nil {
		return err
	}
	p.Desc = entry.Desc
	p.Desc.Name = p.Name
	if x.Conn.names == nil {
		x.Conn.names = map[string]string{}
	}
	if p.Name != "" {
		x.Conn.names[p.Name] = p.SQL
	}
	return nil
}

// describeOther describes a text other than x.SQL. It also sends the pending BEGIN.
func (x *Exchange) describeOther(ctx context.Context, sql string, mode pgx.QueryExecMode) (*prepared.Entry, error) {
	other := Exchange{Conn: x.Conn, Request: Request{SQL: sql, Mode: mode}, Tx: Tx{Begin: x.Tx.Begin}}
	other.Class()
	entry, err := other.Describe(ctx, nil)
	x.Tx.Begin = other.Tx.Begin
	return entry, err
}
