package drivertest

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// Certificate writes a self-signed certificate for 127.0.0.1 and names, and its key, as
// the server's account can read them.
func Certificate(t testing.TB, names ...string) (cert, key string) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: cmp.Or(strings.Join(names, " "), "test")},
		NotBefore: time.Unix(0, 0), NotAfter: time.Now().AddDate(100, 0, 0), // valid in virtual time too
		DNSNames: names, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &private.PublicKey, private)
	require.NoError(t, err)
	secret, err := x509.MarshalECPrivateKey(private)
	require.NoError(t, err)
	dir, err := os.MkdirTemp("", "anywriter-tls")
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	require.NoError(t, os.Chmod(dir, 0o755))
	cert, key = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	require.NoError(t, os.WriteFile(cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o644))
	require.NoError(t, os.WriteFile(key, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: secret}), 0o600))
	if os.Geteuid() == 0 { // PostgreSQL doesn't run as root, and its key must be its own
		if u, err := user.Lookup("postgres"); err == nil {
			uid, err := strconv.Atoi(u.Uid)
			require.NoError(t, err)
			require.NoError(t, os.Chown(key, uid, -1))
		}
	}
	return cert, key
}

// StartTLS starts a server that speaks TLS, and returns it with its DSN
// without sslmode.
func StartTLS(t testing.TB) (s *pgtest.Server, dsn, cert string) {
	t.Helper()
	cert, key := Certificate(t)
	s = pgtest.Start(t, pgtest.Options{Settings: map[string]string{"ssl": "on", "ssl_cert_file": cert, "ssl_key_file": key}})
	return s, strings.Replace(s.DSN(), "sslmode=disable", "", 1), cert
}

// StartSecured starts a server with TLS and a password, and returns it with its DSN without TLS
// and with it.
func StartSecured(t testing.TB) (s *pgtest.Server, plain, encrypted string) {
	t.Helper()
	cert, key := Certificate(t)
	s = pgtest.Start(t, pgtest.Options{
		Password: "secret", Settings: map[string]string{"ssl": "on", "ssl_cert_file": cert, "ssl_key_file": key},
	})
	return s, s.DSN(), strings.Replace(s.DSN(), "sslmode=disable", "sslmode=require", 1)
}
