package pgxfield

import (
	"crypto/tls"
	"fmt"
	"reflect"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// testedVersion is the version of pgx in go.mod.
const testedVersion = "v5.13.0"

// Fields locates the unexported fields of pgx. In the zero value all of them are missing.
// It is immutable, and so safe for concurrent use.
type Fields struct {
	statements         field[pgx.Conn, map[string]*pgconn.StatementDescription]
	txOptions          field[pgx.Batch, *pgx.TxOptions]
	largeObjectsTx     field[pgx.LargeObjects, pgx.Tx]
	certificateLoaders field[pgconn.Config, map[*tls.Config]certificateLoader]
}

// certificateLoader reads a client certificate from its files.
type certificateLoader = func(*tls.CertificateRequestInfo) (*tls.Certificate, error)

// Find returns the fields of the version of pgx that the program is built with.
func Find() *Fields {
	f := new(Fields)
	f.statements.find("preparedStatements")
	f.txOptions.find("txOptions")
	f.largeObjectsTx.find("tx")
	f.certificateLoaders.find("clientCertificateLoaders")
	return f
}

// field is an unexported field of type F in the struct S. The zero value is a missing field.
type field[S, F any] struct {
	found bool
	index int
}

// find looks the field up. A field of another type, or in an embedded struct, is missing.
func (f *field[S, F]) find(name string) {
	owner := reflect.TypeFor[S]()
	if owner.Kind() != reflect.Struct {
		return
	}
	if sf, ok := owner.FieldByName(name); ok && len(sf.Index) == 1 && sf.Type == reflect.TypeFor[F]() {
		f.found, f.index = true, sf.Index[0]
	}
}

// in returns the address of the field in s, or nil if the field is missing.
func (f field[S, F]) in(s *S) *F {
	if !f.found {
		return nil
	}
	return (*F)(reflect.ValueOf(s).Elem().Field(f.index).Addr().UnsafePointer())
}

// unsupported returns the message for a feature whose field is missing.
func unsupported(feature, alternative string) string {
	return fmt.Sprintf("%s is not supported with this version of pgx: %s, upgrade anywriter, or use github.com/jackc/pgx/v5 %s",
		feature, alternative, testedVersion)
}

// ClientCertificates returns the current contents of the file that sslcert names, or nil if
// there is no such file or it can't be read. ok is false if the field is missing.
func (f *Fields) ClientCertificates(config *pgconn.Config) (chain [][]byte, ok bool) {
	loaders := f.certificateLoaders.in(config)
	if loaders == nil {
		return nil, false
	}
	for _, load := range *loaders { // all loaders of a configuration read the same files
		if certificate, err := load(nil); err == nil {
			return certificate.Certificate, true
		}
	}
	return nil, true
}
