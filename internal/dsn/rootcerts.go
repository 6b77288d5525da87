package dsn

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// rootCerts is the file of sslrootcert. It is safe for concurrent use.
type rootCerts struct {
	file *renewableFile
	// parsed is the pool that pgx has read. original is a copy of it, which shows whether the
	// application has added certificates.
	parsed, original *x509.CertPool
	// checked is the configuration whose authorities the check of sslmode=verify-ca reads.
	checked *tls.Config
}

// watchRootCerts returns the file from which pgx has read the authorities of config, or nil. It
// replaces pgx's check for sslmode=verify-ca, which would keep the first authorities.
func watchRootCerts(config *pgx.ConnConfig, pairs []pair) *rootCerts {
	path := cmp.Or(setting(pairs, "sslrootcert", "PGSSLROOTCERT"), userFile(filepath.Join(".postgresql", "root.crt"), "root.crt"))
	all := tlsConfigs(config)
	if len(all) == 0 || all[0].RootCAs == nil || path == "system" {
		return nil
	}
	c := all[0] // a single host has no other
	r := &rootCerts{file: newRenewableFile(path, ""), parsed: c.RootCAs, original: c.RootCAs.Clone(), checked: c}
	if verifyByPgx := c.VerifyPeerCertificate; verifyByPgx != nil {
		c.VerifyPeerCertificate = func(chain [][]byte, verified [][]*x509.Certificate) error {
			if c.RootCAs == nil { // the application has removed them, so the name must be verified too
				return verifyByPgx(chain, verified)
			}
			return verifyChain(chain, r.current(c.RootCAs))
		}
	}
	return r
}

// detachCheck makes clone, a copy of from, verify by its own authorities. The check of sslmode=verify-ca
// would go on reading those of the parsed configuration, which the program may change. r may be nil.
func (r *rootCerts) detachCheck(clone, from *tls.Config) {
	roots := clone.RootCAs
	switch {
	case roots == nil:
	case hasCheckOf[pgconn.Config](clone):
		clone.VerifyPeerCertificate = func(chain [][]byte, _ [][]*x509.Certificate) error { return verifyChain(chain, roots) }
	case r != nil && from == r.checked && hasCheckOf[rootCerts](clone):
		clone.VerifyPeerCertificate = func(chain [][]byte, _ [][]*x509.Certificate) error { return verifyChain(chain, r.current(roots)) }
	}
}

// verifiesFixedName reports whether c has the check of sslmode=verify-ca, and no authorities. pgx
// then verifies the host name too, but a copy of c keeps verifying the name of the original.
func verifiesFixedName(c *tls.Config) bool {
	return c.RootCAs == nil && (hasCheckOf[pgconn.Config](c) || hasCheckOf[rootCerts](c))
}

// hasCheckOf reports whether the package of T has declared c.VerifyPeerCertificate. The application may
// have put its own function there, and functions can't be compared.
func hasCheckOf[T any](c *tls.Config) bool {
	if c.VerifyPeerCertificate == nil {
		return false
	}
	function := runtime.FuncForPC(reflect.ValueOf(c.VerifyPeerCertificate).Pointer()).Name()
	return strings.HasPrefix(function, reflect.TypeFor[T]().PkgPath()+".")
}

// current returns the authorities that the file holds now, in place of the configured ones. It
// returns configured if the application has replaced or extended them.
func (r *rootCerts) current(configured *x509.CertPool) *x509.CertPool {
	if configured != r.parsed || !configured.Equal(r.original) {
		return configured
	}
	pool, found := reread(r.file, func(text string) (*x509.CertPool, bool) {
		pool := x509.NewCertPool()
		return pool, pool.AppendCertsFromPEM([]byte(text))
	})
	if !found {
		return configured
	}
	return pool
}

// verifyChain checks that one of the roots has issued a server's certificate, for any host.
func verifyChain(chain [][]byte, roots *x509.CertPool) error {
	var leaf *x509.Certificate
	intermediates := x509.NewCertPool()
	for _, der := range chain {
		certificate, err := x509.ParseCertificate(der)
		switch {
		case err != nil:
			return fmt.Errorf("the server's certificate can't be read: %w", err)
		case leaf == nil:
			leaf = certificate
		default:
			intermediates.AddCert(certificate)
		}
	}
	if leaf == nil {
		return errors.New("the server has sent no certificate")
	}
	_, err := leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates})
	return err
}

// tlsConfigs returns the TLS configurations of config and its fallbacks.
func tlsConfigs(config *pgx.ConnConfig) (all []*tls.Config) {
	if config.TLSConfig != nil {
		all = append(all, config.TLSConfig)
	}
	for _, f := range config.Fallbacks {
		if f.TLSConfig != nil {
			all = append(all, f.TLSConfig)
		}
	}
	return all
}
