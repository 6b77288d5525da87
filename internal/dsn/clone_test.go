package dsn

import (
	"crypto/tls"
	"crypto/x509"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func cloned(n Node) Node { return Clone([]Node{n})[0] }

// attemptsOf returns the addresses of a node's attempts.
func attemptsOf(n Node) []string {
	all := []string{address(n.Conn.Host, n.Conn.Port)}
	for _, f := range n.Conn.Fallbacks {
		all = append(all, address(f.Host, f.Port))
	}
	return all
}

func TestCloneFollowsTheAddress(t *testing.T) {
	inEmptyHome(t)
	for name, c := range map[string]struct {
		dsn    string
		change func(*Node)
		want   []string
	}{
		"nothing":        {"host=a port=1", func(*Node) {}, []string{"a:1", "a:1"}},
		"hostaddr":       {"host=a hostaddr=127.0.0.1 port=1", func(n *Node) { n.Conn.Port = 2 }, []string{"127.0.0.1:2", "127.0.0.1:2"}},
		"half by hand":   {"host=a port=1", func(n *Node) { n.Conn.Host, n.Conn.Port, n.Conn.Fallbacks[0].Host = "b", 2, "b" }, []string{"b:2", "b:2"}},
		"own fallback":   {"host=a port=1", func(n *Node) { n.Conn.Port, n.Conn.Fallbacks[0].Host = 2, "b" }, []string{"a:2", "b:1"}},
		"after At":       {"host=a port=1", func(n *Node) { *n = n.At("b", 2, ""); n.Conn.Port = 3 }, []string{"b:3", "b:3"}},
		"after Clone":    {"host=a port=1", func(n *Node) { n.Conn.Port = 2; *n = cloned(*n); n.Conn.Port = 3 }, []string{"a:3", "a:3"}},
		"without TLS":    {"host=a port=1 sslmode=disable", func(n *Node) { n.Conn.Host = "b" }, []string{"b:1"}},
		"another's Conn": {"host=a port=1", func(n *Node) { n.Conn = one(t, "host=b port=2").Conn }, []string{"b:2", "b:2"}},
	} {
		n := one(t, c.dsn)
		c.change(&n)
		n = cloned(n)
		assert.Equal(t, c.want, attemptsOf(n), name)
		assert.Equal(t, c.want[0], n.Name, name)
	}
}

func TestMovedFallbackBypassesNoVerification(t *testing.T) {
	inEmptyHome(t)
	verifying := func() *tls.Config { return &tls.Config{ServerName: "b"} }
	ownCheck := &tls.Config{InsecureSkipVerify: true, VerifyConnection: func(tls.ConnectionState) error { return nil }}
	for name, c := range map[string]struct {
		keys     string
		change   func(*pgx.ConnConfig)
		attempts int
	}{
		"another host":            {"", func(c *pgx.ConnConfig) { c.Host, c.TLSConfig = "b", verifying() }, 1},
		"another port":            {"", func(c *pgx.ConnConfig) { c.Port, c.TLSConfig = 2, verifying() }, 1},
		"TLS is changed in place": {"", func(c *pgx.ConnConfig) { c.Port, c.TLSConfig.InsecureSkipVerify = 2, false }, 1},
		"the program's own check": {"", func(c *pgx.ConnConfig) { c.Port, c.TLSConfig = 2, ownCheck }, 1},
		"unverified TLS":          {"sslmode=allow", func(c *pgx.ConnConfig) { c.Port, c.TLSConfig = 2, verifying() }, 1},
		"both attempts verify":    {"", func(c *pgx.ConnConfig) { c.Port, c.TLSConfig, c.Fallbacks[0].TLSConfig = 2, verifying(), verifying() }, 2},
		"nothing verifies":        {"", func(c *pgx.ConnConfig) { c.Port = 2 }, 2},
		"the same address":        {"", func(c *pgx.ConnConfig) { c.TLSConfig = verifying() }, 2},
		"the program moves both":  {"", func(c *pgx.ConnConfig) { c.Port, c.Fallbacks[0].Port, c.TLSConfig = 2, 2, verifying() }, 2},
	} {
		n := one(t, "host=a port=1 "+c.keys)
		c.change(n.Conn)
		assert.Len(t, attemptsOf(cloned(n)), c.attempts, name)
		assert.Len(t, n.Conn.Fallbacks, 1, "the program's configuration stays")
	}
}

func TestCloneKeepsTheHostsOfAConfigOfPgx(t *testing.T) {
	inEmptyHome(t)
	for _, name := range []string{"host=a,b", "host=a,b sslmode=require", "host=a,b sslmode=disable", "host=/run,b sslmode=require"} {
		conn, err := pgx.ParseConfig(name)
		require.NoError(t, err)
		n := Node{Name: "n", Conn: conn}
		assert.Equal(t, attemptsOf(n), attemptsOf(cloned(cloned(n))), name)
	}
}

func TestTunnelKeepsTheServerName(t *testing.T) {
	inEmptyHome(t)
	n := one(t, "host=db.example sslmode=verify-full")
	n.Conn.Host = "tunnel"
	require.Equal(t, "db.example", cloned(n).ServerName())
}

func TestCloneHasItsOwnClientCertificate(t *testing.T) {
	inEmptyHome(t)
	n := one(t, "host=h sslmode=require")
	n.Conn.TLSConfig.Certificates = []tls.Certificate{{Certificate: [][]byte{{1}}}}
	clone := cloned(n)
	n.Conn.TLSConfig.Certificates[0] = tls.Certificate{}
	require.NotEmpty(t, clone.Conn.TLSConfig.Certificates[0].Certificate)
}

func TestCloneVerifiesByItsOwnAuthorities(t *testing.T) {
	inEmptyHome(t)
	first, firstText := authority(t, "first")
	second, secondText := authority(t, "second")
	poolOf := func(c *x509.Certificate) *x509.CertPool {
		pool := x509.NewCertPool()
		pool.AddCert(c)
		return pool
	}
	verify := func(n Node, c *x509.Certificate) error {
		return reloaded(n).TLSConfig.VerifyPeerCertificate([][]byte{c.Raw}, nil)
	}
	rewrite(t, "ca.pem", firstText)
	fromFile, inCode := one(t, "host=h sslmode=verify-ca sslrootcert=ca.pem"), one(t, "host=h sslmode=verify-ca")
	inCode.Conn.TLSConfig.RootCAs = poolOf(first)
	renewed := cloned(cloned(fromFile))
	for i, n := range []Node{fromFile, inCode} {
		clone := cloned(n)
		n.Conn.TLSConfig.RootCAs = poolOf(second)
		assert.NoError(t, verify(cloned(clone), first), i)
		assert.Error(t, verify(cloned(clone), second), i)
		assert.NoError(t, verify(cloned(n), second), i)
	}
	rewrite(t, "ca.pem", secondText)
	assert.NoError(t, verify(renewed, second), "the file is still read for each login")
}

func TestCheckConnCallsNothingOfTheProgram(t *testing.T) {
	inEmptyHome(t)
	t.Setenv("PGHOST", t.TempDir())
	conn, err := pgx.ParseConfig("")
	require.NoError(t, err)
	conn.DialFunc, conn.LookupFunc = nil, nil // a call would panic
	conn.Tracer = struct {
		pgx.QueryTracer
		pgx.ConnectTracer
	}{}
	require.NoError(t, Node{Conn: conn}.CheckConn())
}
