package discovery

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/dsn"
)

// certified are the names for which the test has a certificate.
var certified = []string{"db.test", "n1.db.test", "other.test", "192.0.2.1"}

// authorities has a self-signed certificate for each certified name, and a file with all of them.
type authorities struct {
	certificates map[string]tls.Certificate
	file         string
}

// systemAuthorities makes the certificates, and lets the system trust them. Go reads the system's
// roots only once, so the test must have its process to itself.
func systemAuthorities(t *testing.T) authorities {
	a := authorities{certificates: map[string]tls.Certificate{}, file: filepath.Join(t.TempDir(), "roots.pem")}
	var text []byte
	for _, name := range certified {
		public, private, err := ed25519.GenerateKey(rand.Reader)
		require.NoError(t, err)
		template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), DNSNames: []string{name}}
		if ip := net.ParseIP(name); ip != nil {
			template.DNSNames, template.IPAddresses = nil, []net.IP{ip}
		}
		der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
		require.NoError(t, err)
		a.certificates[name] = tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	require.NoError(t, os.WriteFile(a.file, text, 0o600))
	t.Setenv("SSL_CERT_FILE", a.file)
	return a
}

// accepted returns the names of the certificates with which a login to n passes the handshake.
func (a authorities) accepted(n dsn.Node) (names []string) {
	for _, name := range certified {
		config := n.Conn.Copy()
		n.Reload(config)
		client, server := net.Pipe()
		go func() { // ends with the handshake, or when the client's side is closed
			_ = tls.Server(server, &tls.Config{Certificates: []tls.Certificate{a.certificates[name]}, SessionTicketsDisabled: true}).Handshake()
			_ = server.Close()
		}()
		if tls.Client(alertDropper{client}, config.TLSConfig).Handshake() == nil {
			names = append(names, name)
		}
		_ = client.Close()
	}
	return names
}

// alertDropper is a client's connection whose writes after the hello don't wait for the server,
// which may be writing too.
type alertDropper struct{ net.Conn }

func (c alertDropper) Write(p []byte) (int, error) {
	const handshakeRecord = 22
	if p[0] != handshakeRecord {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func TestNodesAreCheckedAgainstTheirOwnNames(t *testing.T) {
	const inChild = "ANYWRITER_TEST_SYSTEM_ROOTS"
	if runtime.GOOS != "linux" {
		t.Skip("SSL_CERT_FILE sets the system's roots only on Linux")
	}
	if os.Getenv(inChild) == "" {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), inChild+"=1", "HOME="+t.TempDir(), "PGSSLROOTCERT=")
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return
	}
	a := systemAuthorities(t)
	accepted := func(seeds Seeds, n Node) []string {
		e, err := seeds.newEntry(n)
		require.NoError(t, err)
		return a.accepted(e.Node)
	}
	parse := func(keys string) Seeds { return parseSeeds(t, keys) }

	for mode, seedsOf := range map[string]func(hosts string) Seeds{
		"verify-full":      parse,
		"verify-ca":        func(hosts string) Seeds { return parse(hosts + " sslmode=verify-ca") },
		"verify-ca no SNI": func(hosts string) Seeds { return parse(hosts + " sslmode=verify-ca sslsni=0") },
		"verify-ca, roots removed": func(hosts string) Seeds {
			seeds := parse(hosts + " sslmode=verify-ca sslrootcert=" + a.file)
			seeds.Nodes[0].Conn.TLSConfig.RootCAs = nil
			return seeds
		},
	} {
		t.Run(mode, func(t *testing.T) {
			seeds := seedsOf("host=db.test")
			assert.Equal(t, []string{"db.test"}, a.accepted(seeds.Nodes[0]))
			assert.Equal(t, []string{"db.test"}, accepted(seeds, Node{Addr: "db.test"}))
			assert.Equal(t, []string{"n1.db.test"}, accepted(seeds, Node{Addr: "n1.db.test"}))
			assert.Equal(t, []string{"192.0.2.1"}, accepted(seeds, Node{Addr: "192.0.2.1"}))
			assert.Equal(t, []string{"other.test"}, accepted(seeds, Node{Addr: "n1.db.test", ServerName: "other.test"}))
			assert.Equal(t, []string{"n1.db.test"}, accepted(seedsOf("host=192.0.2.1"), Node{Addr: "n1.db.test"}))
			assert.Equal(t, []string{"db.test"}, accepted(seedsOf("host=db.test hostaddr=192.0.2.9"), Node{Addr: "192.0.2.1"}))

			listed, err := seeds.newEntry(Node{Addr: "db.test"})
			require.NoError(t, err)
			assert.True(t, listed.Equal(seeds.Nodes[0]), "a seed that is listed keeps its connections")

			seeds.Nodes[0].Conn.LookupFunc = func(context.Context, string) ([]string, error) { return []string{"192.0.2.1"}, nil }
			answer, err := new(dnsSource).list(t.Context(), seeds, false)
			require.NoError(t, err)
			resolved := answer.list[0]
			assert.Equal(t, []string{"db.test"}, a.accepted(resolved.Node))
			assert.Equal(t, []string{"db.test"}, accepted(seeds, Node{Addr: resolved.Name, ServerName: resolved.ServerName()}), "after SetNodes")

			seeds = seedsOf("host=_pg._tcp.db.test")
			found := targets(seeds.entry(0), "db.test", []*net.SRV{{Target: "n1.db.test.", Port: 1}, {Target: "other.test.", Port: 1}})
			assert.Equal(t, []string{"n1.db.test"}, accepted(seeds, found[0]))
			assert.Equal(t, []string{"db.test"}, accepted(seeds, found[1]), "a forged target")
		})
	}

	t.Run("a seed of pgx.ParseConfig", func(t *testing.T) {
		config, err := pgx.ParseConfig("host=db.test sslmode=verify-ca")
		require.NoError(t, err)
		seeds := Seeds{Nodes: []dsn.Node{{Name: "db.test:5432", Conn: config}}}
		assert.Equal(t, []string{"n1.db.test"}, accepted(seeds, Node{Addr: "n1.db.test"}))
	})
	t.Run("verify-ca with its own roots accepts any name", func(t *testing.T) {
		fromFile, assigned := parse("host=db.test sslmode=verify-ca sslrootcert="+a.file), parse("host=db.test sslmode=verify-ca")
		assigned.Nodes[0].Conn.TLSConfig.RootCAs = fromFile.Nodes[0].Conn.TLSConfig.RootCAs
		assert.Equal(t, certified, accepted(fromFile, Node{Addr: "n1.db.test"}))
		assert.Equal(t, certified, accepted(assigned, Node{Addr: "n1.db.test"}))
	})
	t.Run("the application's check stays", func(t *testing.T) {
		seeds := parse("host=db.test sslmode=verify-ca")
		seeds.Nodes[0].Conn.TLSConfig.VerifyPeerCertificate = func([][]byte, [][]*x509.Certificate) error { return errors.New("not pinned") }
		assert.Empty(t, accepted(seeds, Node{Addr: "n1.db.test"}))
	})
}
