package dsn

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

func reloaded(n Node) *pgx.ConnConfig {
	config := n.Conn.Copy()
	n.Reload(config)
	return config
}

func rewrite(t *testing.T, path, text string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
}

// inEmptyHome makes a new directory the home and working directory.
func inEmptyHome(t *testing.T) {
	clearEnv(t)
	dir := t.TempDir()
	t.Setenv("HOME", dir)
	t.Chdir(dir)
}

func TestCredentialsAreReloaded(t *testing.T) {
	const (
		passfile, service  = "host=h user=u dbname=d passfile=f", "host=h dbname=d service=s servicefile=f"
		oldLine, newLine   = "h:*:d:u:old", "h:*:d:u:new"
		oldLease, newLease = "[s]\nuser=u\npassword=old", "[s]\nuser=v\npassword=new"
	)
	for name, c := range map[string]struct {
		dsn, variable string
		texts         []string // the successive contents of the file; "" removes it
		change        func(*pgx.ConnConfig)
		want          string
	}{
		"passfile":               {dsn: passfile, texts: []string{oldLine, newLine}, want: "u:new/d"},
		"PGPASSFILE":             {dsn: "host=h user=u dbname=d", variable: "PGPASSFILE", texts: []string{oldLine, newLine}, want: "u:new/d"},
		"created later":          {dsn: passfile, texts: []string{"", newLine}, want: "u:new/d"},
		"removed":                {dsn: passfile, texts: []string{oldLine, newLine, ""}, want: "u:new/d"},
		"half written":           {dsn: passfile, texts: []string{oldLine, newLine, "h:*:"}, want: "u:new/d"},
		"password given":         {dsn: passfile + " password=given", texts: []string{oldLine, newLine}, want: "u:given/d"},
		"hostaddr":               {dsn: passfile + " hostaddr=127.0.0.1", texts: []string{oldLine, newLine}, want: "u:new/d"},
		"password set in code":   {dsn: passfile, texts: []string{oldLine, newLine}, change: func(c *pgx.ConnConfig) { c.Password = "code" }, want: "u:code/d"},
		"host set in code":       {dsn: passfile, texts: []string{oldLine, newLine}, change: func(c *pgx.ConnConfig) { c.Host = "proxy" }, want: "u:new/d"},
		"service":                {dsn: service, texts: []string{oldLease, newLease}, want: "v:new/d"},
		"service half written":   {dsn: service, texts: []string{oldLease, newLease, "[s]\nuser=w"}, want: "v:new/d"},
		"service removed":        {dsn: service, texts: []string{oldLease, ""}, want: "u:old/d"},
		"name overrides service": {dsn: service + " user=u", texts: []string{oldLease, newLease}, want: "u:new/d"},
		"database stays":         {dsn: "host=h service=s servicefile=f", texts: []string{oldLease, newLease}, want: "v:new/u"},
		"user set in code":       {dsn: service, texts: []string{oldLease, newLease}, change: func(c *pgx.ConnConfig) { c.User = "code" }, want: "code:new/d"},
	} {
		t.Run(name, func(t *testing.T) {
			inEmptyHome(t)
			path, err := filepath.Abs("f")
			require.NoError(t, err)
			if c.variable != "" {
				t.Setenv(c.variable, path)
			}
			var n Node
			var config *pgx.ConnConfig
			for i, text := range c.texts {
				if rewrite(t, path, text); text == "" {
					require.NoError(t, os.Remove(path))
				}
				if i == 0 {
					n = one(t, c.dsn)
					t.Chdir(t.TempDir())
				}
				if c.change != nil {
					c.change(n.Conn)
				}
				config = reloaded(n)
			}
			require.Equal(t, c.want, config.User+":"+config.Password+"/"+config.Database)
		})
	}
}

func TestDiscoveredNodeReloadsItsOwnLine(t *testing.T) {
	inEmptyHome(t)
	rewrite(t, ".pgpass", "seed:*:*:*:old\n")
	seed := one(t, "host=seed user=u")
	a, b := seed.At("a", 5432, "").WithPassfileHosts("a", "*"), seed.At("b", 5432, "").WithPassfileHosts("b", "*")
	rewrite(t, ".pgpass", "seed:*:*:*:new\nb:*:*:*:of-b\n")
	require.Equal(t, []string{"new", "new", "of-b"}, []string{reloaded(seed).Password, reloaded(a).Password, reloaded(b).Password})
}

// authority returns a self-signed certificate, and the same as PEM.
func authority(t *testing.T, name string) (*x509.Certificate, string) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	require.NoError(t, err)
	certificate, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	return certificate, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

func TestRootCertsAreReloaded(t *testing.T) {
	old, oldText := authority(t, "old")
	renewed, renewedText := authority(t, "renewed")
	own, _ := authority(t, "own")
	trusted := func(n Node) (names []string) {
		c := reloaded(n).TLSConfig
		for _, certificate := range []*x509.Certificate{old, renewed, own} {
			_, err := certificate.Verify(x509.VerifyOptions{Roots: c.RootCAs})
			if c.InsecureSkipVerify {
				err = c.VerifyPeerCertificate([][]byte{certificate.Raw}, nil)
			}
			if err == nil {
				names = append(names, certificate.Subject.CommonName)
			}
		}
		return names
	}
	for _, mode := range []string{"require", "verify-ca", "verify-full"} {
		for source, path := range map[string]string{"key": "ca.pem", "variable": "ca.pem", "default": ".postgresql/root.crt"} {
			t.Run(mode+" "+source, func(t *testing.T) {
				inEmptyHome(t)
				rewrite(t, path, oldText)
				name := "host=h sslmode=" + mode
				switch source {
				case "key":
					name += " sslrootcert=" + path
				case "variable":
					t.Setenv("PGSSLROOTCERT", path)
				}
				n, replaced, extended := one(t, name), one(t, name), one(t, name)
				replaced.Conn.TLSConfig.RootCAs = x509.NewCertPool()
				replaced.Conn.TLSConfig.RootCAs.AddCert(own)
				extended.Conn.TLSConfig.RootCAs.AddCert(own)
				require.Equal(t, []string{"old"}, trusted(n))
				for _, text := range []string{renewedText, oldText[:80], ""} {
					rewrite(t, path, text)
					require.Equal(t, []string{"renewed"}, trusted(n))
					require.Equal(t, []string{"own"}, trusted(replaced))
					require.Equal(t, []string{"old", "own"}, trusted(extended))
				}
			})
		}
	}
}

func TestNodesOfDifferentFilesDiffer(t *testing.T) {
	inEmptyHome(t)
	_, roots := authority(t, "ca")
	for key, text := range map[string]string{"passfile": "*:*:*:*:p", "sslrootcert": roots, "service=s servicefile": "[s]\npassword=p"} {
		rewrite(t, "a", text)
		rewrite(t, "b", text)
		require.True(t, one(t, "host=h "+key+"=a").Equal(one(t, "host=h "+key+"=a")), key)
		require.False(t, one(t, "host=h "+key+"=a").Equal(one(t, "host=h "+key+"=b")), key)
	}
}
