package login

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// authority is made at its first use, and serves all clusters of the process: Explore starts
// thousands, and its programs trust one file. Its private key signs once and is then dropped, so a
// client that trusts it trusts only the loopback's certificate.
var authority = sync.OnceValues(func() (rootPEM string, server tls.Certificate) {
	rootKey, root := newTemplate("anywriter simulator CA")
	root.IsCA, root.MaxPathLenZero, root.KeyUsage = true, true, x509.KeyUsageCertSign|x509.KeyUsageCRLSign
	key, leaf := newTemplate("localhost")
	leaf.KeyUsage, leaf.ExtKeyUsage = x509.KeyUsageDigitalSignature, []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	leaf.DNSNames, leaf.IPAddresses = []string{"localhost"}, []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback}
	rootDER := must(x509.CreateCertificate(rand.Reader, root, root, rootKey.Public(), rootKey))
	leafDER := must(x509.CreateCertificate(rand.Reader, leaf, root, key.Public(), rootKey))
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: rootDER})),
		tls.Certificate{Certificate: [][]byte{leafDER}, PrivateKey: key, Leaf: must(x509.ParseCertificate(leafDER))}
})

// newTemplate returns a new key and the fields that both certificates have.
func newTemplate(name string) (*ecdsa.PrivateKey, *x509.Certificate) {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	id := sha256.Sum256(must(key.PublicKey.Bytes()))
	return key, &x509.Certificate{
		Subject:               pkix.Name{CommonName: name},
		SubjectKeyId:          id[:20], // RFC 7093; strict verifiers ask for the key identifiers
		BasicConstraintsValid: true,
		// The clock of testing/synctest begins in 2000. The end is RFC 5280's for "no expiration".
		NotBefore: time.Date(1999, time.January, 1, 0, 0, 0, 0, time.UTC),
		NotAfter:  time.Date(9999, time.December, 31, 23, 59, 59, 0, time.UTC),
	}
}

// must is for calls that fail only on a wrong template.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// RootCertificate returns the certificate of the authority as PEM.
func RootCertificate() []byte {
	root, _ := authority()
	return []byte(root)
}

// TLSQuery returns the query of a URL with which pgx uses TLS and verifies nothing. Users of DSQL often
// have Amazon's authority in PGSSLROOTCERT or ~/.postgresql/root.crt, which sslmode=require would check.
func TLSQuery() string {
	const query = "sslmode=require"
	if cfg, err := pgconn.ParseConfig("postgres://localhost?" + query); err != nil || cfg.TLSConfig.RootCAs != nil {
		return query + "&sslrootcert="
	}
	return query
}

// Certificate returns the certificate of every node, for localhost, 127.0.0.1 and ::1.
func Certificate() tls.Certificate {
	_, server := authority()
	return server
}
