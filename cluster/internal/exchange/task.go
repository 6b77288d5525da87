package exchange

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/pgxfield"
	"github.com/anywriter/anywriter/cluster/internal/prepared"
	"github.com/anywriter/anywriter/cluster/internal/stmtcache"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// Task is what an exchange sends in place of a single statement: a *Batch, a *Copy, a
// *Prepare or BeginOnly. The statement's SQL and Info then stand for the whole.
type Task interface {
	send(ctx context.Context, x *Exchange) error
}

// BeginOnly sends the pending BEGIN by the simple protocol, and nothing else.
type BeginOnly struct{}

func (BeginOnly) send(ctx context.Context, x *Exchange) error {
	x.mark()
	return x.SendBegin(ctx)
}

// Prepare has a text described. Until the checkout ends, Name stands for the text. The
// server doesn't learn the name, so nothing is left to clean up behind a pooler.
type Prepare struct {
	Name, SQL string
	Desc      *pgconn.StatementDescription // the result
}

func (p *Prepare) send(ctx context.Context, x *Exchange) error {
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

// describeOther has another text than the statement's described, with the pending BEGIN.
func (x *Exchange) describeOther(ctx context.Context, sql string, mode pgx.QueryExecMode) (*stmtcache.Entry, error) {
	other := Exchange{Conn: x.Conn, Statement: Statement{SQL: sql, Mode: mode, Begin: x.Begin}}
	other.Class()
	entry, err := other.Describe(ctx, nil)
	x.Begin = other.Begin
	return entry, err
}

// lookUp returns the statement's cached description, or nil. It replaces the name of a
// prepared statement by its text.
func (x *Exchange) lookUp() *stmtcache.Entry {
	if entry := x.Conn.Stmts.Get(x.SQL); entry != nil || !x.Native {
		return entry
	}
	if sql, ok := x.Conn.textOf(x.SQL); ok {
		x.SQL, x.Info = sql, stmtclass.Info{}
	}
	return x.Conn.Stmts.Get(x.SQL)
}

// IsName reports whether SQL is the name of a statement prepared on conn. Class then says
// nothing about what will run.
func (st *Statement) IsName(conn *ServerConn) bool {
	sql, ok := conn.textOf(st.SQL)
	return st.Native && ok && sql != st.SQL
}

// textOf returns the text that the application has prepared under a name.
func (sc *ServerConn) textOf(name string) (string, bool) {
	if sql, ok := sc.names[name]; ok {
		return sql, true
	}
	return pgxfield.Prepared(sc.Pgx, name)
}

// nativeFormats returns the wire formats that pgx would ask for. The arguments have just
// been encoded.
func (x *Exchange) nativeFormats(e *stmtcache.Entry) []int16 {
	formats := x.Conn.encoder.ResultFormats
	switch chosen := x.Formats.(type) {
	case pgx.QueryResultFormats:
		if chosen != nil {
			return chosen
		}
	case pgx.QueryResultFormatsByOID:
		for i := range formats {
			formats[i] = chosen[e.Desc.Fields[i].DataTypeOID]
		}
	}
	return formats
}

// readable reports whether the caller can read the columns in the formats in which they
// came.
func (x *Exchange) readable(fields []pgconn.FieldDescription) bool {
	if !x.Native {
		return prepared.Fits(fields)
	}
	if x.Formats != nil || x.Named && x.Task == nil { // the server refuses a changed named statement
		return true
	}
	for i := range fields {
		if fields[i].Format == pgx.TextFormatCode {
			continue
		}
		known, ok := x.Conn.Pgx.TypeMap().TypeForOID(fields[i].DataTypeOID)
		if !ok || !known.Codec.FormatSupported(pgx.BinaryFormatCode) {
			return false
		}
	}
	return true
}
