package pgxfield

import (
	"bytes"
	"reflect"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// accessor returns a function that finds the field of type F with that name in an S. The
// function returns a detached zero F if there is no such field.
func accessor[S, F any](name string) func(*S) *F {
	index := sync.OnceValue(func() int {
		field, ok := reflect.TypeFor[S]().FieldByName(name)
		if !ok || len(field.Index) != 1 || field.Type != reflect.TypeFor[F]() {
			return -1
		}
		return field.Index[0]
	})
	return func(s *S) *F {
		if index() < 0 {
			return new(F)
		}
		return (*F)(reflect.ValueOf(s).Elem().Field(index()).Addr().UnsafePointer())
	}
}

var (
	statements = accessor[pgx.Conn, map[string]*pgconn.StatementDescription]("preparedStatements")
	txOptions  = accessor[pgx.Batch, *pgx.TxOptions]("txOptions")
	objectsTx  = accessor[pgx.LargeObjects, pgx.Tx]("tx")

	batchBytes      = accessor[pgconn.Batch, []byte]("buf")
	batchStatements = accessor[pgconn.Batch, []*pgconn.StatementDescription]("statementDescriptions")
	batchFormats    = accessor[pgconn.Batch, [][]int16]("resultFormats")
)

// Prepared returns the text that conn.Prepare was given with a name.
func Prepared(conn *pgx.Conn, name string) (string, bool) {
	if desc := (*statements(conn))[name]; desc != nil {
		return desc.SQL, true
	}
	return "", false
}

// TxOptions returns what b.BeginTx was given, or nil if it wasn't called.
func TxOptions(b *pgx.Batch) *pgx.TxOptions { return *txOptions(b) }

// RoomyBatch returns an empty batch that takes a few short statements without allocating.
func RoomyBatch() pgconn.Batch {
	const sizeBytes, statements = 1024, 8
	var b pgconn.Batch
	*batchBytes(&b) = make([]byte, 0, sizeBytes)
	*batchStatements(&b) = make([]*pgconn.StatementDescription, 0, statements)
	*batchFormats(&b) = make([][]int16, 0, statements)
	return b
}

// ExecNoRows adds a command that has neither parameters nor rows to a batch. It is
// b.ExecParams without the Describe message, whose answer is known.
func ExecNoRows(b *pgconn.Batch, sql string) {
	const describe, execute = "D\x00\x00\x00\x06P\x00", "E\x00\x00\x00\x09\x00\x00\x00\x00\x00"
	b.ExecParams(sql, nil, nil, nil, nil)
	buf := batchBytes(b)
	if bound, ok := bytes.CutSuffix(*buf, []byte(describe+execute)); ok {
		*buf = append(bound, execute...)
	}
}

// LargeObjects returns the large objects of a transaction.
func LargeObjects(tx pgx.Tx) pgx.LargeObjects {
	var objects pgx.LargeObjects
	*objectsTx(&objects) = tx
	return objects
}
