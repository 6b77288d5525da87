package pgxpool

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
)

// These tests open no pool, and dial nothing.

func parse(t *testing.T, name string) *Config {
	t.Helper()
	config, err := ParseConfig(name)
	require.NoError(t, err)
	return config
}

// changed returns what a pool would get after a change. A copy must keep the change.
func changed(t *testing.T, name string, change func(*Config)) cluster.Config {
	t.Helper()
	config := parse(t, name)
	change(config)
	converted, err := config.Copy().toCluster()
	require.NoError(t, err)
	return converted
}

func TestParseConfigFillsInWhatApplies(t *testing.T) {
	for keys, want := range map[string]string{
		"":                                       "16 0 0 1h0m0s 12m0s 30m0s 1m0s",
		"max_conns_per_node=7 pool_max_conns=9":  "7 0 0 1h0m0s 12m0s 30m0s 1m0s",
		"pool_min_conns=1 pool_min_idle_conns=3": "16 1 3 1h0m0s 12m0s 30m0s 1m0s",
		"pool_min_conns=5 min_idle=3":            "16 0 3 1h0m0s 12m0s 30m0s 1m0s",
		"pool_max_conn_lifetime=5m":              "16 0 0 5m0s 1m0s 30m0s 1m0s",
		"pool_max_conn_lifetime=0":               "16 0 0 0s 0s 30m0s 1m0s",
		"pool_max_conn_lifetime_jitter=1s pool_max_conn_idle_time=2s pool_health_check_period=3s": "16 0 0 1h0m0s 1s 2s 3s",
	} {
		c := parse(t, "host=a "+keys)
		got := fmt.Sprint(c.MaxConns, c.MinConns, c.MinIdleConns, c.MaxConnLifetime, c.MaxConnLifetimeJitter, c.MaxConnIdleTime, c.HealthCheckPeriod)
		require.Equal(t, want, got, keys)
	}
}

func TestFieldMeansItsKey(t *testing.T) {
	for _, c := range []struct {
		before string
		change func(*Config)
		after  string
	}{
		{"", func(c *Config) { c.MaxConns, c.MinConns, c.MaxConnIdleTime = 16, 0, 30*time.Minute }, ""},
		{"", func(c *Config) { c.HealthCheckPeriod = time.Second }, ""},
		{"", func(c *Config) { c.MaxConns = 1 }, "pool_max_conns=1"},
		{"pool_max_conns=1", func(c *Config) { c.MaxConns = 16 }, "pool_max_conns=16"},
		{"max_conns_per_node=3", func(c *Config) { c.MaxConns = 5 }, "pool_max_conns=5"},
		{"", func(c *Config) { c.MinConns = 2 }, "pool_min_conns=2"},
		{"", func(c *Config) { c.MinConns, c.MaxConns = 9, 4 }, "pool_min_conns=9 pool_max_conns=4"},
		{"pool_min_conns=4", func(c *Config) { c.MinIdleConns = 3 }, "pool_min_conns=4 pool_min_idle_conns=3"},
		{"pool_min_conns=4", func(c *Config) { c.MinConns = 0 }, "pool_min_conns=0"},
		{"min_idle=3", func(c *Config) { c.MinConns = 1 }, "pool_min_conns=3"},
		{"min_idle=3", func(c *Config) { c.MinIdleConns = 1 }, "pool_min_idle_conns=1"},
		{"", func(c *Config) { c.MaxConnLifetime = time.Minute }, "pool_max_conn_lifetime=1m"},
		{"", func(c *Config) { c.MaxConnLifetime = 0 }, "pool_max_conn_lifetime=0"},
		{"", func(c *Config) { c.MaxConnLifetimeJitter = 0 }, "pool_max_conn_lifetime_jitter=0"},
		{"", func(c *Config) { c.MaxConnIdleTime = 1500 * time.Microsecond }, "pool_max_conn_idle_time=1.5ms"},
		{"", func(c *Config) { c.MaxConnIdleTime = time.Millisecond }, "pool_max_conn_idle_time=1ms"},
		{"", func(c *Config) { c.MaxConnIdleTime = 0 }, "pool_max_conn_idle_time=1m"},
		{"", func(c *Config) { c.MaxConnIdleTime = 300 }, "pool_max_conn_idle_time=1m"},
		{"pool_max_conn_idle_time=5s", func(c *Config) { c.MaxConnIdleTime = -1 }, "pool_max_conn_idle_time=1m"},
		{"pool_max_conn_idle_time=0", func(*Config) {}, "pool_max_conn_idle_time=0"},
	} {
		want, err := cluster.ParseConfig("host=a " + c.after)
		require.NoError(t, err)
		require.Equal(t, want.Settings, changed(t, "host=a "+c.before, c.change).Settings, "%q to %q", c.before, c.after)
	}
}

func TestUnchangedConfigIsThatOfCluster(t *testing.T) {
	for _, name := range []string{
		"host=a", "postgres://u:p@a:1,b:2,c:3/d?sslmode=verify-full&pool_max_conns=16&target_session_attrs=read-write",
		"host=a,b sslmode=allow sslsni=0 min_idle=0", "host=a,b hostaddr=127.0.0.2,127.0.0.3 sslmode=verify-ca", "host=/tmp,b",
		"host=a user=x password=1 search_path=s sslmode=disable;host=b user=y password=2 connect_timeout=3 sslmode=require",
	} {
		want, err := cluster.ParseConfig(name)
		require.NoError(t, err)
		got := changed(t, name, func(*Config) {})
		require.Equal(t, want.Settings, got.Settings, name)
		require.Equal(t, describeTLS(want), describeTLS(got), name)
		for i, n := range got.Nodes {
			w := want.Nodes[i].Conn
			require.Equal(t, []any{w.User, w.Password, w.Database, w.ConnectTimeout, w.RuntimeParams},
				[]any{n.Conn.User, n.Conn.Password, n.Conn.Database, n.Conn.ConnectTimeout, n.Conn.RuntimeParams}, name)
			require.Nil(t, n.Conn.ValidateConnect, "a standby would refuse every login")
		}
	}
}

// Programs give ConnConfig, or its text, to pgx and to migration tools.
func TestConnConfigServesPgxAlone(t *testing.T) {
	const name = "postgres://u@a:1,b:2/d?sslmode=disable&target_session_attrs=read-write"
	config := parse(t, name)
	require.Equal(t, name, config.ConnString())
	require.Equal(t, name, config.ConnConfig.ConnString())
	require.Equal(t, []*pgconn.FallbackConfig{{Host: "b", Port: 2}}, config.ConnConfig.Fallbacks)
	require.NotNil(t, config.ConnConfig.ValidateConnect)
}

func TestChangesReachEveryNode(t *testing.T) {
	errOwnDialer := errors.New("the program's dialer")
	for _, name := range []string{
		"host=a,b search_path=s", "host=a search_path=s keepalives_idle=5;host=b search_path=t connect_timeout=3",
	} {
		tracer := new(struct{ pgx.QueryTracer })
		config := changed(t, name, func(c *Config) {
			conn := c.ConnConfig
			conn.Tracer, conn.Database, conn.Password, conn.DefaultQueryExecMode = tracer, "d", "p", pgx.QueryExecModeExec
			conn.OnNotice = func(*pgconn.PgConn, *pgconn.Notice) {}
			conn.RuntimeParams["application_name"] = "app"
			delete(conn.RuntimeParams, "search_path")
			// It has the same code as pgx's dialer.
			conn.DialFunc = (&net.Dialer{Control: func(string, string, syscall.RawConn) error { return errOwnDialer }}).DialContext
		})
		require.Len(t, config.Nodes, 2)
		for _, n := range config.Nodes {
			require.Same(t, tracer, n.Conn.Tracer)
			require.Equal(t, []any{"d", "p", pgx.QueryExecModeExec}, []any{n.Conn.Database, n.Conn.Password, n.Conn.DefaultQueryExecMode})
			require.NotNil(t, n.Conn.OnNotice)
			require.Equal(t, "app", n.Conn.RuntimeParams["application_name"])
			require.NotContains(t, n.Conn.RuntimeParams, "search_path")
			_, err := n.Conn.DialFunc(t.Context(), "unix", filepath.Join(t.TempDir(), "none"))
			require.ErrorIs(t, err, errOwnDialer)
		}
	}
}

func TestEachHostKeepsItsLineOfThePasswordFile(t *testing.T) {
	t.Setenv("PGPASSWORD", "")
	file := filepath.Join(t.TempDir(), "pgpass")
	require.NoError(t, os.WriteFile(file, []byte("a:*:*:*:one\nb:*:*:*:two\n"), 0o600))
	nodes := changed(t, "host=a,b passfile='"+filepath.ToSlash(file)+"'", func(c *Config) { c.ConnConfig.Database = "d" }).Nodes
	require.Equal(t, []string{"one", "two"}, []string{nodes[0].Conn.Password, nodes[1].Conn.Password})
}

// describeTLS lists each node with its attempts.
func describeTLS(config cluster.Config) string {
	var nodes []string
	for _, n := range config.Nodes {
		text := n.Name
		first := &pgconn.FallbackConfig{Host: n.Conn.Host, Port: n.Conn.Port, TLSConfig: n.Conn.TLSConfig}
		for _, a := range append([]*pgconn.FallbackConfig{first}, n.Conn.Fallbacks...) {
			switch c := a.TLSConfig; {
			case a.Host != first.Host || a.Port != first.Port:
				text += " elsewhere"
			case c == nil:
				text += " plain"
			case c.InsecureSkipVerify:
				text += " tls(" + c.ServerName + ")"
			default:
				text += " verify(" + c.ServerName + ")"
			}
		}
		nodes = append(nodes, text)
	}
	return strings.Join(nodes, ", ")
}

func TestChangedAddressesAndTLS(t *testing.T) {
	type conn = *pgx.ConnConfig
	verifyA := func(c conn) { c.TLSConfig = &tls.Config{ServerName: "a"} }
	for name, c := range map[string]struct {
		dsn    string
		change func(conn)
		want   string
	}{
		"an empty name": {"", func(c conn) {
			c.Host, c.Port, c.TLSConfig, c.Fallbacks = "x", 7, &tls.Config{ServerName: "x"}, nil
		}, "x:7 verify(x)"},
		"the fallback follows":        {"host=a", func(c conn) { c.Host, c.Port = "x", 7 }, "x:7 tls(a) plain"},
		"one host keeps its fallback": {"host=a", verifyA, "a:5432 verify(a) plain"},
		"one host without TLS":        {"host=a sslmode=require", func(c conn) { c.TLSConfig = nil }, "a:5432 plain"},
		"an added fallback": {"host=a", func(c conn) {
			c.Fallbacks = append(c.Fallbacks, &pgconn.FallbackConfig{Host: "b", Port: 7, TLSConfig: &tls.Config{ServerName: "b"}})
		}, "a:5432 tls(a) plain, b:7 verify(b)"},
		"the old host as a fallback": {"host=a sslmode=disable", func(c conn) {
			c.Host, c.Fallbacks = "x", []*pgconn.FallbackConfig{{Host: "a", Port: 5432}}
		}, "x:5432 plain, a:5432 plain"},
		"a configuration of pgx": {"host=a,b", func(c conn) {
			other, _ := pgx.ParseConfig("host=x,a sslmode=verify-full")
			*c = *other
		}, "x:5432 verify(x), a:5432 verify(a)"},
		"such a configuration with another host": {"host=a", func(c conn) {
			other, _ := pgx.ParseConfig("host=old")
			*c = *other
			c.Host = "x"
		}, "x:5432 tls(old) plain"},
		"another host with its own TLS": {"host=old", func(c conn) {
			c.Host = "a"
			verifyA(c)
		}, "a:5432 verify(a)"},
		"the same after allow": {"host=old sslmode=allow", func(c conn) {
			c.Host = "a"
			verifyA(c)
		}, "a:5432 verify(a)"},
		"the same with an added fallback": {"host=old", func(c conn) {
			c.Host, c.Fallbacks = "a", append(c.Fallbacks, &pgconn.FallbackConfig{Host: "b", Port: 7})
			verifyA(c)
		}, "a:5432 verify(a), b:7 plain"},
		"the same in a configuration of pgx": {"host=b", func(c conn) {
			other, _ := pgx.ParseConfig("host=old")
			*c = *other
			c.Host = "a"
			verifyA(c)
		}, "a:5432 verify(a)"},
		"a fallback that the program has moved": {"host=old", func(c conn) {
			c.Host, c.Fallbacks[0].Host = "a", "a"
			verifyA(c)
		}, "a:5432 verify(a) plain"},
		"a configuration of pgx with a fallback to another host": {"host=a", func(c conn) {
			other, _ := pgx.ParseConfig("host=x sslmode=verify-full")
			*c = *other
			c.Fallbacks = []*pgconn.FallbackConfig{{Host: "b", Port: 7}}
		}, "x:5432 verify(x), b:7 plain"},
		"a configuration of pgx with TLS for each host": {"host=x", func(c conn) {
			other, _ := pgx.ParseConfig("host=a,b sslmode=require")
			*c = *other
			verifyA(c)
			c.Fallbacks[0].TLSConfig = &tls.Config{ServerName: "b"}
		}, "a:5432 verify(a), b:5432 verify(b)"},
		"the old address in a new entry": {"host=a", func(c conn) {
			c.Port, c.Fallbacks = 7, []*pgconn.FallbackConfig{{Host: "a", Port: 5432}}
		}, "a:7 tls(a), a:5432 plain"},
		"an entry before the parsed fallback": {"host=a", func(c conn) {
			c.Host, c.Fallbacks = "x", append([]*pgconn.FallbackConfig{{Host: "a", Port: 5432, TLSConfig: &tls.Config{ServerName: "a"}}}, c.Fallbacks...)
		}, "x:5432 tls(a) plain, a:5432 verify(a)"},
		"the fallback follows in a copy": {"host=a", func(c conn) {
			*c = *c.Copy()
			c.Host = "x"
		}, "x:5432 tls(a) plain"},
		"from a socket to TCP": {"host=/run", func(c conn) { c.Host = "x" }, "x:5432 plain"},

		"the first host's name": {"host=a,b sslmode=disable", verifyA, "a:5432 verify(a), b:5432 verify(b)"},
		"prefer needs TLS then": {"host=a,b", verifyA, "a:5432 verify(a), b:5432 verify(b)"},
		"so does allow":         {"host=a,b sslmode=allow", verifyA, "a:5432 verify(a), b:5432 verify(b)"},
		"no name":               {"host=a,b", func(c conn) { c.TLSConfig = new(tls.Config) }, "a:5432 verify(a), b:5432 verify(b)"},
		"a common name":         {"host=a,b", func(c conn) { c.TLSConfig = &tls.Config{ServerName: "db"} }, "a:5432 verify(db), b:5432 verify(db)"},
		"hostaddr":              {"host=a,b hostaddr=127.0.0.2,127.0.0.3", verifyA, "127.0.0.2:5432 verify(a), 127.0.0.3:5432 verify(b)"},
		"a changed field":       {"host=a,b sslmode=require", func(c conn) { c.TLSConfig.InsecureSkipVerify = false }, "a:5432 verify(a), b:5432 verify(b)"},
		"verify-ca without authorities": {
			"host=a,b sslmode=verify-ca", func(c conn) { c.TLSConfig.MinVersion = tls.VersionTLS13 }, "a:5432 verify(a), b:5432 verify(b)",
		},
		"one configuration in each fallback": {"host=a,b sslmode=require", func(c conn) {
			verifyA(c)
			c.Fallbacks[0].TLSConfig = c.TLSConfig
		}, "a:5432 verify(a), b:5432 verify(b)"},
		"a host's own configuration": {"host=a,b,c sslmode=require", func(c conn) {
			verifyA(c)
			c.Fallbacks[0].TLSConfig = &tls.Config{ServerName: "own"}
		}, "a:5432 verify(a), b:5432 verify(own), c:5432 verify(c)"},
		"a new configuration like the parsed one": {"host=127.0.0.2,127.0.0.3", func(c conn) {
			c.TLSConfig = c.TLSConfig.Clone()
		}, "127.0.0.2:5432 tls(), 127.0.0.3:5432 tls()"},
		"a copy is no change":       {"host=a,b", func(c conn) { *c = *c.Copy() }, "a:5432 tls(a) plain, b:5432 tls(b) plain"},
		"no TLS for the first host": {"host=a,b", func(c conn) { c.TLSConfig = nil }, "a:5432 plain, b:5432 tls(b) plain"},
		"no TLS for each host": {"host=a,b sslmode=verify-full", func(c conn) {
			c.TLSConfig, c.Fallbacks[0].TLSConfig = nil, nil
		}, "a:5432 plain, b:5432 plain"},
		"fallbacks without TLS removed": {"host=a,b", func(c conn) {
			c.Fallbacks = slices.DeleteFunc(c.Fallbacks, func(f *pgconn.FallbackConfig) bool { return f.TLSConfig == nil })
		}, "a:5432 tls(a), b:5432 tls(b)"},
		"those removed, and a change": {"host=a,b", func(c conn) {
			verifyA(c)
			c.Fallbacks = slices.DeleteFunc(c.Fallbacks, func(f *pgconn.FallbackConfig) bool { return f.TLSConfig == nil })
		}, "a:5432 verify(a), b:5432 verify(b)"},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, c.want, describeTLS(changed(t, c.dsn, func(config *Config) { c.change(config.ConnConfig) })))
		})
	}
}

func TestValidatorOfPgconnMeansItsKey(t *testing.T) {
	const key = "host=a,b target_session_attrs="
	for _, before := range []string{"any", "read-write", "prefer-standby", "standby"} {
		for _, after := range []string{"any", "read-write", "primary", "prefer-standby", "standby", "read-only"} {
			want, err := cluster.ParseConfig(key + after)
			require.NoError(t, err)
			ofPgx, err := pgx.ParseConfig(key + after)
			require.NoError(t, err)
			for _, change := range []func(*Config){
				func(c *Config) { c.ConnConfig.ValidateConnect = ofPgx.ValidateConnect },
				func(c *Config) { c.ConnConfig = ofPgx },
				func(c *Config) { c.ConnConfig = parse(t, key+after).ConnConfig },
			} {
				got := changed(t, key+before, change)
				require.Equal(t, want.Settings, got.Settings, "%s to %s", before, after)
				for _, n := range got.Nodes {
					require.Nil(t, n.Conn.ValidateConnect, "pgx would repeat a rejected login without TLS")
				}
			}
		}
	}
}

func TestOwnValidatorIsKept(t *testing.T) {
	errRejected := errors.New("rejected")
	config := changed(t, "host=a,b target_session_attrs=standby", func(c *Config) {
		c.ConnConfig.ValidateConnect = func(context.Context, *pgconn.PgConn) error { return errRejected }
	})
	require.Equal(t, "standby", config.Settings.TargetSessionAttrs)
	require.ErrorIs(t, config.Nodes[1].Conn.ValidateConnect(t.Context(), nil), errRejected)
}

func TestAddedFallbackIsInReserve(t *testing.T) {
	add := func(c *Config) { c.ConnConfig.Fallbacks = []*pgconn.FallbackConfig{{Host: "b", Port: 7}} }
	const reserve = "engine=mesh writer_order=listed max_writers=1"
	for _, c := range []struct {
		before string
		change func(*Config)
		after  string
	}{
		{"", add, reserve},
		{"", func(c *Config) { c.ConnConfig, _ = pgx.ParseConfig("host=x"); add(c) }, reserve},
		{"", func(c *Config) { c.ConnConfig, _ = pgx.ParseConfig("host=x,y") }, ""},
		{"", func(c *Config) { c.ConnConfig.Host = "x" }, ""},
		{"engine=auto", add, ""},
		{"commit_fence=xid", add, "commit_fence=xid"},
	} {
		want, err := cluster.ParseConfig("host=a " + c.after)
		require.NoError(t, err)
		require.Equal(t, want.Settings, changed(t, "host=a "+c.before, c.change).Settings, "%q to %q", c.before, c.after)
	}
}

func TestOwnCheckReachesEveryHost(t *testing.T) {
	errRefused := errors.New("refused")
	config := changed(t, "host=a,b sslmode=verify-ca", func(c *Config) {
		c.ConnConfig.TLSConfig.VerifyPeerCertificate = func([][]byte, [][]*x509.Certificate) error { return errRefused }
	})
	require.ErrorIs(t, config.Nodes[1].Conn.TLSConfig.VerifyPeerCertificate(nil, nil), errRefused)
}

// writeCertificate writes a new self-signed certificate and its key to one file, and returns the certificate.
// The fixture of package drivertest would be an import cycle.
func writeCertificate(t *testing.T, file string) []byte {
	t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{NotAfter: time.Now().Add(time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	require.NoError(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	require.NoError(t, err)
	text := slices.Concat(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}))
	require.NoError(t, os.WriteFile(file, text, 0o600))
	return cert
}

func TestChangedTLSKeepsReadingTheFileOfAuthorities(t *testing.T) {
	file := filepath.ToSlash(filepath.Join(t.TempDir(), "root.pem"))
	old := writeCertificate(t, file)
	config := changed(t, "host=a,b sslmode=verify-ca sslrootcert='"+file+"'", func(c *Config) {
		c.ConnConfig.TLSConfig.MinVersion = tls.VersionTLS13
	})
	renewed := writeCertificate(t, file)
	verify := config.Nodes[1].Conn.TLSConfig.VerifyPeerCertificate
	require.NoError(t, verify([][]byte{renewed}, nil))
	require.Error(t, verify([][]byte{old}, nil))
}

func TestChangedTLSIsRefusedForDifferentClientCertificates(t *testing.T) {
	file := filepath.ToSlash(filepath.Join(t.TempDir(), "client.pem"))
	writeCertificate(t, file)
	config := parse(t, "host=a sslcert='"+file+"' sslkey='"+file+"';host=b")
	config.ConnConfig.TLSConfig.MinVersion = tls.VersionTLS13
	_, err := config.toCluster()
	require.ErrorContains(t, err, "different TLS settings")
}

func TestRefusedChanges(t *testing.T) {
	for _, c := range []struct {
		dsn    string
		change func(*Config)
		want   string
	}{
		{"host=a", func(c *Config) { *c = Config{} }, "must come from pgxpool.ParseConfig"},
		{"host=a", func(c *Config) { c.ConnConfig = nil }, "Config.ConnConfig is nil"},
		{"host=a", func(c *Config) { c.ConnConfig = new(pgx.ConnConfig) }, "struct literal"},
		{"host=a", func(c *Config) { c.ConnConfig.Fallbacks[0] = nil }, "nil entry in Fallbacks"},
		{"host=a", func(c *Config) { c.MaxConns = 0 }, "Config.MaxConns must be from 1 to 10000, got 0"},
		{"host=a", func(c *Config) { c.MinConns = -1 }, "Config.MinConns must be from 0 to 10000, got -1"},
		{"host=/run sslmode=require", func(c *Config) { c.ConnConfig.Host = "x" }, "sslmode demands TLS"},
		{"host=/run sslrootcert=system", func(c *Config) { c.ConnConfig.Host = "x" }, "sslmode demands TLS"},
		{"host=a,b", func(c *Config) { c.ConnConfig.Host = "x" }, "change the hosts in the name"},
		{"host=a,b", func(c *Config) { c.ConnConfig.Port = 7 }, "change the hosts in the name"},
		{"host=a,b", func(c *Config) { c.ConnConfig.Fallbacks = nil }, "require TLS by sslmode"},
		{"host=a", func(c *Config) {
			c.ConnConfig, _ = pgx.ParseConfig("host=x,y")
			c.ConnConfig.TLSConfig = &tls.Config{ServerName: "x"}
		}, "give that name to pgxpool.ParseConfig"},
		{"host=a,b sslmode=verify-full", func(c *Config) { c.ConnConfig.TLSConfig = nil }, "write sslmode=disable"},
		{"host=a,b sslmode=require", func(c *Config) {
			c.ConnConfig.TLSConfig = &tls.Config{ServerName: "a"}
			c.ConnConfig.Fallbacks[0].TLSConfig.MinVersion = tls.VersionTLS13
		}, "entry of Fallbacks for b:5432 doesn't"},
		{"host=a,b read_from=writers", func(c *Config) {
			c.ConnConfig.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsPreferStandby
		}, "ValidateConnect stands for target_session_attrs=prefer-standby"},
		{"host=a;host=b sslmode=verify-full", func(c *Config) { c.ConnConfig.TLSConfig.MinVersion = tls.VersionTLS13 }, "different TLS settings"},
	} {
		config := parse(t, c.dsn)
		c.change(config)
		_, err := config.Copy().toCluster()
		assert.ErrorContains(t, err, c.want, c.want)
	}
	_, err := NewWithConfig(context.Background(), nil)
	require.ErrorIs(t, err, errNotParsed)
}

// An empty name usually comes from a variable that isn't set.
func TestEmptyNameNeedsAChange(t *testing.T) {
	for _, variable := range []string{"PGHOST", "PGHOSTADDR", "PGPORT", "PGDATABASE", "PGUSER", "PGSERVICE"} {
		t.Setenv(variable, "")
	}
	config := parse(t, "")
	require.Empty(t, config.ConnString())
	config.MaxConns = 3
	_, err := config.toCluster()
	require.ErrorContains(t, err, "the data source name is empty")

	want, err := cluster.ParseConfig("dbname=d")
	require.NoError(t, err)
	got := changed(t, "", func(c *Config) { c.ConnConfig.Database = "d" })
	require.Equal(t, want.Settings, got.Settings)
	require.Equal(t, describeTLS(want), describeTLS(got))
}

func TestConnStringFollowsAReplacedConnConfig(t *testing.T) {
	for _, name := range []string{"host=a dbname=old", "host=a,b dbname=old read_from=any", "host=a;host=b", ""} {
		config := parse(t, name)
		config.ConnConfig.Database = "changed"
		require.Equal(t, name, config.Copy().ConnString())

		const other = "host=a dbname=new"
		var err error
		config.ConnConfig, err = pgx.ParseConfig(other)
		require.NoError(t, err)
		require.Equal(t, other, config.Copy().ConnString())

		config.ConnConfig = nil
		require.Equal(t, name, config.ConnString())
	}
}

func TestConfigPrintsNoPassword(t *testing.T) {
	config := parse(t, "postgres://u:hunter2@a,b/d")
	for _, format := range []string{"%v", "%+v", "%#v", "%s"} {
		require.Equal(t, "anywriter configuration of a:5432, b:5432", fmt.Sprintf(format, config))
		require.Equal(t, "anywriter configuration of a:5432, b:5432", fmt.Sprintf(format, *config))
	}
}

func TestPgxsPoolIsNotLinked(t *testing.T) {
	packages, err := exec.Command("go", "list", "-deps", ".").Output()
	require.NoError(t, err)
	require.Contains(t, string(packages), "github.com/jackc/pgx/v5/pgconn\n")
	require.NotContains(t, string(packages), "github.com/jackc/pgx/v5/pgxpool")
}
