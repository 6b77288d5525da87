package stubconn

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
)

// LargeObjects returns large objects that run their statements in tx. Only pgx's own Tx can make
// a LargeObjects, so they belong to a transaction on a stub connection, whose tracer relays each
// statement to tx.
//
// If PGSERVICE names a service that can't be read, their methods return pgx.ErrTxClosed.
func LargeObjects(tx pgx.Tx) pgx.LargeObjects {
	r := new(relay)
	stub, err := r.begin()
	if err != nil {
		stub = ClosedTx()
	}
	r.tx = tx
	return stub.LargeObjects()
}

// ClosedTx returns a transaction of pgx's own that has ended.
func ClosedTx() pgx.Tx {
	var b pgx.Batch
	b.BeginTx(pgx.TxOptions{})
	return pgx.FailedBatchResults(&b, pgx.ErrTxClosed).Tx()
}

// relay is the tracer and the server of a stub connection. It runs each statement in tx before
// pgx sends it, and responds with the result.
//
// An error of tx reaches the caller as the error of a read, because pgx returns that one as it
// is, except for the prefix "timeout: ". pgx then closes the connection, so relay replaces it.
type relay struct {
	server
	tx pgx.Tx // tx is nil during the stub's own BEGIN.
}

func (r *relay) begin() (pgx.Tx, error) {
	conn, err := r.connect(r)
	if err != nil {
		return nil, err
	}
	r.respond(&pgproto3.CommandComplete{CommandTag: []byte("BEGIN")}, &pgproto3.ReadyForQuery{TxStatus: 'T'})
	return conn.Begin(context.Background())
}

// TraceQueryStart implements pgx.QueryTracer.
func (r *relay) TraceQueryStart(ctx context.Context, conn *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	if r.tx == nil {
		return ctx
	}
	if conn.IsClosed() {
		fresh, err := r.connect(r)
		if err != nil {
			return ctx // the statement fails on the closed connection, and hasn't run
		}
		*conn = *fresh // the stub's transaction keeps the pointer
	}
	r.set(r.run(ctx, data.SQL, slices.Clone(data.Args)))
	clear(data.Args) // so that pgx doesn't encode a large value again
	// The statement has run, so the end of ctx must no longer hide its result.
	return context.Background()
}

// run runs a statement in tx, and returns the response that a server would send.
func (r *relay) run(ctx context.Context, sql string, args []any) ([]byte, error) {
	rows, err := r.tx.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var description pgproto3.RowDescription
	for _, f := range rows.FieldDescriptions() {
		description.Fields = append(description.Fields, pgproto3.FieldDescription{Name: []byte(f.Name), DataTypeOID: f.DataTypeOID, Format: f.Format})
	}
	response := encode(nil, &pgproto3.ParseComplete{}, &pgproto3.BindComplete{}, &description)
	for rows.Next() {
		response = encode(response, &pgproto3.DataRow{Values: rows.RawValues()})
	}
	if err := rows.Err(); err != nil {
		return nil, err
	}
	return encode(response, &pgproto3.CommandComplete{CommandTag: []byte(rows.CommandTag().String())}, &pgproto3.ReadyForQuery{TxStatus: 'T'}), nil
}

// TraceQueryEnd implements pgx.QueryTracer. It frees the response.
func (r *relay) TraceQueryEnd(_ context.Context, conn *pgx.Conn, _ pgx.TraceQueryEndData) {
	if conn.IsClosed() {
		<-conn.PgConn().CleanupDone()
	}
	r.set(nil, nil)
}
