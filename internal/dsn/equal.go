package dsn

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"reflect"
	"slices"
)

// capturedConfig is what pgx's configuration keeps in functions, where Equal can't compare it.
type capturedConfig struct {
	tcp               tcpOptions
	certFile, keyFile string
	certificates      string // see Presenting
	// passfile, serviceFile and rootFile are the paths that Reload reads.
	passfile, serviceFile, rootFile string
}

// Presenting returns n with a note of the client certificates that its files hold now.
// pgx reads them for each connection, so only the note shows later that they have changed.
func Presenting(n Node, certificates [][]byte) Node {
	n.captured.certificates = string(slices.Concat(certificates...))
	return n
}

// ReadClientCertificates returns the certificates in the file that the node's data source name,
// its service or the environment gives as sslcert, or else in libpq's default file. It returns
// nil if the file can't be read, or if the node doesn't use TLS.
func ReadClientCertificates(n Node) (chain [][]byte) {
	if len(tlsConfigs(n.Conn)) == 0 {
		return nil
	}
	file := n.captured.certFile
	if file == "" { // the application may have made the node with pgx.ParseConfig
		written, _ := read(n.Conn.ConnString()) // pgx has accepted it
		_, service, _ := takeService(written)   // a service that is gone names no file
		file = cmp.Or(setting(slices.Concat(service.pairs, written), "sslcert", "PGSSLCERT"),
			userFile(filepath.Join(".postgresql", "postgresql.crt"), "postgresql.crt"))
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" { // the file may hold the key too
			chain = append(chain, block.Bytes)
		}
	}
	return chain
}

// Equal reports whether two nodes are the same address, reached in the same way:
// by all that a data source name can say of a connection, the contents of
// certificate files included (see Presenting). Functions in the configurations aren't compared.
func (n Node) Equal(other Node) bool {
	a, b := n.Conn, other.Conn
	return n.Name == other.Name && n.captured == other.captured && sameFields(*a, *b) && sameFields(a.Config, b.Config) &&
		sameTLS(a.TLSConfig, b.TLSConfig) && len(a.Fallbacks) == len(b.Fallbacks) && sameFallbacks(n, other)
}

func sameFallbacks(n, other Node) bool {
	for i, a := range n.Conn.Fallbacks {
		if b := other.Conn.Fallbacks[i]; !sameFields(*a, *b) || !sameTLS(a.TLSConfig, b.TLSConfig) {
			return false
		}
	}
	return true
}

// sameFields compares the exported fields of two structs that are plain values, lists
// or maps of them. Functions, interfaces and what lies behind pointers or in other
// structs isn't looked at.
func sameFields[T any](a, b T) bool {
	x, y := reflect.ValueOf(a), reflect.ValueOf(b)
	for i := range x.NumField() {
		field := x.Type().Field(i)
		switch field.Type.Kind() {
		case reflect.Func, reflect.Interface, reflect.Pointer, reflect.Struct:
			continue
		case reflect.Slice:
			if field.Type.Elem().Kind() == reflect.Pointer {
				continue
			}
		default:
		}
		if field.IsExported() && !reflect.DeepEqual(x.Field(i).Interface(), y.Field(i).Interface()) {
			return false
		}
	}
	return true
}

// sameTLS compares what a data source name can say about TLS.
func sameTLS(a, b *tls.Config) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.ServerName == b.ServerName && a.InsecureSkipVerify == b.InsecureSkipVerify &&
		a.MinVersion == b.MinVersion && a.MaxVersion == b.MaxVersion &&
		(a.VerifyPeerCertificate == nil) == (b.VerifyPeerCertificate == nil) &&
		(a.GetClientCertificate == nil) == (b.GetClientCertificate == nil) &&
		samePool(a.RootCAs, b.RootCAs) &&
		slices.EqualFunc(a.Certificates, b.Certificates, func(x, y tls.Certificate) bool {
			return slices.EqualFunc(x.Certificate, y.Certificate, slices.Equal)
		})
}

func samePool(a, b *x509.CertPool) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Equal(b)
}
