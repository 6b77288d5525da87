package pgxfield

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"fmt"
	"reflect"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// field is an unexported field of type F in the struct S.
type field[S, F any] struct {
	name  string
	index int // -1 if there is no such field
}

func find[S, F any](name string) field[S, F] {
	f, ok := reflect.TypeFor[S]().FieldByName(name)
	if !ok || len(f.Index) != 1 || f.Type != reflect.TypeFor[F]() {
		return field[S, F]{name, -1}
	}
	return field[S, F]{name, f.Index[0]}
}

// of returns the field of s. Check must have succeeded.
func (f field[S, F]) of(s *S) *F {
	return (*F)(reflect.ValueOf(s).Elem().Field(f.index).Addr().UnsafePointer())
}

func (f field[S, F]) check() error {
	if f.index >= 0 {
		return nil
	}
	return fmt.Errorf("anywriter: this version of pgx can't be used: %v has no field %s of type %v; "+
		"upgrade anywriter, or require github.com/jackc/pgx/v5 %s", reflect.TypeFor[S](), f.name, reflect.TypeFor[F](), tested)
}

// tested is the version of pgx in go.mod.
const tested = "v5.13.0"

// loader reads a client certificate from its files.
type loader = func(*tls.CertificateRequestInfo) (*tls.Certificate, error)

var (
	statements = find[pgx.Conn, map[string]*pgconn.StatementDescription]("preparedStatements")
	txOptions  = find[pgx.Batch, *pgx.TxOptions]("txOptions")
	objectsTx  = find[pgx.LargeObjects, pgx.Tx]("tx")
	loaders    = find[pgconn.Config, map[*tls.Config]loader]("clientCertificateLoaders")

	batchBytes      = find[pgconn.Batch, []byte]("buf")
	batchStatements = find[pgconn.Batch, []*pgconn.StatementDescription]("statementDescriptions")
	batchFormats    = find[pgconn.Batch, [][]int16]("resultFormats")
)

// Check returns an error if the program is built with a version of pgx that lacks one of
// the fields. The other functions must not be called then.
func Check() error {
	return cmp.Or(statements.check(), txOptions.check(), objectsTx.check(), loaders.check(),
		batchBytes.check(), batchStatements.check(), batchFormats.check())
}

// ClientCertificates returns the chain in the file of sslcert as it is now: nothing if the
// configuration names no such file, or if the file can't be read.
func ClientCertificates(config *pgconn.Config) [][]byte {
	for _, load := range *loaders.of(config) { // those of one data source name read the same files
		if certificate, err := load(nil); err == nil {
			return certificate.Certificate
		}
	}
	return nil
}

// Prepared returns the text that conn.Prepare was given with a name.
func Prepared(conn *pgx.Conn, name string) (string, bool) {
	if desc := (*statements.of(conn))[name]; desc != nil {
		return desc.SQL, true
	}
	return "", false
}

// TxOptions returns what b.BeginTx was given, or nil if it wasn't called.
func TxOptions(b *pgx.Batch) *pgx.TxOptions { return *txOptions.of(b) }

// RoomyBatch returns an empty batch that takes a few short statements without allocating.
func RoomyBatch() pgconn.Batch {
	const sizeBytes, statements = 1024, 8
	var b pgconn.Batch
	*batchBytes.of(&b) = make([]byte, 0, sizeBytes)
	*batchStatements.of(&b) = make([]*pgconn.StatementDescription, 0, statements)
	*batchFormats.of(&b) = make([][]int16, 0, statements)
	return b
}

// ExecNoRows adds a command that has neither parameters nor rows to a batch. It is
// b.ExecParams without the Describe message, whose answer is known.
func ExecNoRows(b *pgconn.Batch, sql string) {
	const describe, execute = "D\x00\x00\x00\x06P\x00", "E\x00\x00\x00\x09\x00\x00\x00\x00\x00"
	b.ExecParams(sql, nil, nil, nil, nil)
	buf := batchBytes.of(b)
	if bound, ok := bytes.CutSuffix(*buf, []byte(describe+execute)); ok {
		*buf = append(bound, execute...)
	}
}

// LargeObjects returns the large objects of a transaction.
func LargeObjects(tx pgx.Tx) pgx.LargeObjects {
	var objects pgx.LargeObjects
	*objectsTx.of(&objects) = tx
	return objects
}
