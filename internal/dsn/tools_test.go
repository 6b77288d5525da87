package dsn

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// said is what a test expects of a name: the nodes, then what is the same for all.
type said struct {
	nodes                    []string
	user, password, database string
	tls                      string // the mode of sslmode, as far as it can be told
	parameters               map[string]string
}

// meaning returns what a configuration says.
func meaning(c *Config) said {
	first := c.Nodes[0].Conn
	s := said{nodes: names(c), user: first.User, password: first.Password, database: first.Database, tls: "disable"}
	if len(first.RuntimeParams) != 0 {
		s.parameters = first.RuntimeParams
	}
	switch {
	case first.TLSConfig != nil && len(first.Fallbacks) != 0:
		s.tls = "prefer"
	case first.TLSConfig != nil && first.TLSConfig.VerifyPeerCertificate != nil:
		s.tls = "verify-ca"
	case first.TLSConfig != nil && !first.TLSConfig.InsecureSkipVerify:
		s.tls = "verify-full"
	case first.TLSConfig != nil:
		s.tls = "require"
	case len(first.Fallbacks) != 0:
		s.tls = "allow"
	}
	return s
}

// TestNamesOfOtherTools reads names as they are written by or for other tools.
func TestNamesOfOtherTools(t *testing.T) {
	clearEnv(t)
	t.Setenv("HOME", t.TempDir())
	one := func(tls string, parameters ...string) said {
		s := said{nodes: []string{"h:5432"}, user: "u", password: "p", database: "d", tls: tls}
		for i := 0; i < len(parameters); i += 2 {
			s.parameters = map[string]string{parameters[i]: parameters[i+1]}
		}
		return s
	}
	two := one("prefer")
	two.nodes = []string{"a:1", "b:2"}
	for name, want := range map[string]said{
		// Around the name.
		"postgres://u:p@h/d\n":                       one("prefer"),
		"  postgres://u:p@h/d \r\n":                  one("prefer"),
		"\ufeffpostgres://u:p@h/d":                   one("prefer"),
		`"postgres://u:p@h/d"`:                       one("prefer"),
		`'postgres://u:p@h/d'` + "\n":                one("prefer"),
		`"host=h user=u password=p dbname=d"`:        one("prefer"),
		"host=h user=u password=p dbname=d\r\n":      one("prefer"),
		"host=h\r\nuser=u\r\npassword=p\r\ndbname=d": one("prefer"),
		"postgres://u:p@h/d/":                        one("prefer"),
		"postgres://u:p@h/d/?sslmode=require":        one("require"),
		// Schemes.
		"Postgres://u:p@h/d":                                                            one("prefer"),
		"pgx5://u:p@h/d?x-migrations-table=m":                                           one("prefer"),
		"pgx://u:p@h/d":                                                                 one("prefer"),
		"cockroachdb://u:p@h/d":                                                         one("prefer"),
		"postgis://u:p@h/d":                                                             one("prefer"),
		"postgresql+psycopg2://u:p@h/d":                                                 one("prefer"),
		"postgresql+asyncpg://u:p@h/d?ssl=require":                                      one("require"),
		"postgresql+psycopg2://u:p@/d?host=a:1&host=b:2":                                two,
		"jdbc:postgresql://h/d?user=u&password=p":                                       one("prefer"),
		"jdbc:postgresql://h/d?user=u&password=p&ssl=true":                              one("verify-full"),
		"jdbc:postgresql://h/d?user=u&password=p&ssl=false":                             one("prefer"),
		"jdbc:postgresql://h/d?user=u&password=p&ssl=true&sslmode=require":              one("require"),
		"jdbc:postgresql://h:5432/d?user=u&password=p&currentSchema=s&connectTimeout=5": one("prefer", "search_path", "s"),
		// Hosts and ports.
		"host=h:5432 user=u password=p dbname=d":        one("prefer"),
		"host=a:1,b:2 user=u password=p dbname=d":       two,
		"host=[::1]:7 user=u password=p dbname=d":       {nodes: []string{"[::1]:7"}, user: "u", password: "p", database: "d", tls: "prefer"},
		"postgres://u:p@/d?host=/cloudsql/p:eu-west1:i": {nodes: []string{"/cloudsql/p:eu-west1:i/.s.PGSQL.5432"}, user: "u", password: "p", database: "d", tls: "disable"},
		"hostaddr=10.0.0.1 user=u password=p dbname=d":  {nodes: []string{"10.0.0.1:5432"}, user: "u", password: "p", database: "d", tls: "prefer"},
		// Keys.
		"postgres://u:p@h/d?schema=public":                                                   one("prefer", "search_path", "public"),
		"postgres://u:p@h/d?schema=public&pgbouncer=true":                                    one("prefer", "search_path", "public"),
		"postgres://u:p@h/d?schema=MyApp":                                                    one("prefer", "search_path", `"MyApp"`),
		"postgres://u:p@h/d?sslmode=require&supa=base-pooler.x":                              one("require"),
		"postgres://u:p@h/d?workaround=supabase-pooler.vercel":                               one("prefer"),
		"postgres://u:p@h/d?ssl=true":                                                        one("require"),
		"host=h user=u password=p dbname=d ssl=true":                                         one("require"),
		"postgres://u:p@h/d?sslmode=require&channel_binding=require":                         one("require"),
		"postgres://u:p@h/d?encoding=unicode":                                                one("prefer", "client_encoding", "UTF8"),
		"postgres://u:p@h/d?client_encoding=auto":                                            one("prefer", "client_encoding", "UTF8"),
		"postgres://u:p@h/d?sslmode=disable&binary_parameters=yes":                           one("disable"),
		"postgres://u:p@h/d?replication=off":                                                 one("prefer"),
		"postgres://u:p@h/d?gssencmode=disable":                                              one("prefer"),
		"postgres://u:p@h/d?options=--cluster%3Dc-1":                                         one("prefer", "options", "--cluster=c-1"),
		"postgres://u:p@h/d?options=endpoint%3Dep-x":                                         one("prefer", "options", "endpoint=ep-x"),
		"postgres://u:p@h/d?fallback_application_name=f":                                     one("prefer", "application_name", "f"),
		"host=h user=u password=p dbname=d port=5432 sslmode=disable TimeZone=Asia/Shanghai": one("disable", "TimeZone", "Asia/Shanghai"),
		// The last one counts.
		"host=h user=u password=p dbname=a dbname=d":                            one("prefer"),
		"host=h user=u password=p dbname=a database=d":                          one("prefer"),
		"host=h user=x password=y dbname=d user=u password=p":                   one("prefer"),
		"host=h user=u password=p dbname=d sslmode=verify-full sslmode=disable": one("disable"),
		"postgres://u:p@h/a?dbname=d":                                           one("prefer"),
		"postgres://u:p@h/d?application_name=a&application_name=b":              one("prefer", "application_name", "b"),
	} {
		c, err := Parse(name)
		if assert.NoError(t, err, name) {
			assert.Equal(t, want, meaning(c), name)
		}
	}
}

// TestRefusedNames checks that malformed names are refused by an error that says what
// to write.
func TestRefusedNames(t *testing.T) {
	clearEnv(t)
	for name, want := range map[string]string{
		"":                         "the data source name is empty",
		" \n":                      "the data source name is empty",
		`""`:                       "the data source name is empty",
		"postgresql+ssl://u:p@h/d": "sslmode=require",
		"mysql://u:p@h/d":          "scheme isn't one of PostgreSQL",
		"http://h":                 "scheme isn't one of PostgreSQL",
		"psql postgres://u:p@h/d":  "leave out everything before postgres://",
		"psql 'postgres://u:p@h/d?sslmode=require'":    "leave out everything before postgres://",
		"DATABASE_URL=postgres://u:p@h/d":              "leave out everything before postgres://",
		`DATABASE_URL="postgres://u:p@h/d"`:            "leave out everything before postgres://",
		`"postgres://u:p@h/d`:                          "a quote stands before the name",
		`postgres://u:p@h/d"`:                          "the database in the URL",
		"postgres://u:p@h/d\n?sslmode=disable":         "line break",
		"postgres://u:p@h/d,":                          "the database in the URL",
		"postgres://u:p@a,b,/d":                        "empty element",
		"host=h sslnegotiation=dirct":                  "sslnegotiation must be postgres or direct",
		"host=h sslnegotiation=direct sslmode=disable": "needs sslmode=require",
		"host=h shared_buffers=1":                      "unknown key shared_buffers (a server setting",
		"host=a,b, user=u":                             "empty element",
		"host=a, port=1, user=u":                       "empty element",
		"postgres://u:p@h/d&sslmode=disable":           `first parameter stands behind "?"`,
		"postgres://u:p@h/d;connect_timeout=5":         `the parameters of a URL by "&"`,
		"host=h user=u;dbname=d":                       `separated by white space`,
		"user=u;host=h":                                `separated by white space`,
		"Host=h;Username=u;Password=p":                 `separated by white space`,
		"postgres://u:p@a/d,postgres://u:p@b/d":        `several URLs are separated by ";"`,
		"postgres://u:p@a/d postgres://u:p@b/d":        "the database in the URL",
		"postgres://u:p@[fd00:3]/d":                    "an IPv6 address stands in brackets",
		"host=h:1 port=2 user=u":                       "host holds a port",
		"host=a host=b user=u":                         "write one list, host=a,b",
		"user=app,password=secret host=h":              "keys are separated by white space",
		"host=h password= user=u":                      "password=''",
		`host=h user="u"`:                              "write single ones",
		"host=h dbname=d?sslmode=disable":              "the value of dbname",
		"host=h options=password=p":                    "keys of their own",
		"host=h options=-c search_path=s":              "options='-c name=value",
		"postgres://h/d?options=-c+search_path%3Ds":    "-c%20name%3Dvalue",
		"host=h max_open_conns=3":                      "use max_conns_per_node",
		"host=h max_conns=3":                           "use max_conns_per_node",
		"postgres://h/d?pool=5":                        "use max_conns_per_node",
		"postgres://h/d?connection_limit=5":            "use max_conns_per_node",
		"host=h ssl=yes":                               "use sslmode",
		"host=h Username=u":                            "use user",
		"host=h passwd=p":                              "use password",
		"host=h db=d":                                  "use dbname",
		"host=h connectionTimeout=5":                   "use connect_timeout",
		"host=h socket_timeout=5":                      "use statement_timeout",
		"host=h targetServerType=primary":              "use read_from",
		"host=h prefer_simple_protocol=true":           "use default_query_exec_mode",
		"host=h replication=database":                  "key replication can't be used",
		"host=h gssencmode=require":                    "GSSAPI",
		"host=h sslcrl=x":                              "sslcrl can't be used",
		"host=h hostaddr=example.org":                  "IP address",
		"host=a,b hostaddr=10.0.0.1":                   "1 addresses for 2 hosts",
		// Keys behind a password are named as well.
		"jdbc:postgresql://h/d?user=u&password=p&prepareThreshold=0":         "key prepareThreshold; use default_query_exec_mode",
		"jdbc:postgresql://h/d?user=u&password=p&reWriteBatchedInserts=true": "key reWriteBatchedInserts; it is one of JDBC",
		"postgres://u:p@h/d?pgbouncer=true&connection_limit=1":               "key connection_limit; use max_conns_per_node",
		"postgres://h/d?supaa=base-pooler.x":                                 "unknown key supaa",
		"postgres://h/d?workarond=supabase-pooler.vercel":                    "unknown key workarond",
		"host=h password=p sslmod=disable":                                   "key sslmod; did you mean sslmode?",
		"postgres://h/d?uselibpqcompat=true&sslmode=require":                 "no counterpart",
		"host=h disable_prepared_binary_result=yes":                          "one of lib/pq",
		// Keys separated by ";", which other tools write.
		"User ID=u;Password=p;Host=h;Port=5432;Database=d;Min Pool Size=0;": "separated by white space",
		"Driver={PostgreSQL UNICODE};Server=h;Uid=u;Pwd=p;":                 "separated by white space",
		"pgsql:host=h;port=5432;dbname=d":                                   "separated by white space",
		"host=a password=p;host=b password=p;":                              "behind the last name",
		"postgres://u:p@a/d;postgres://u:p@b/d;":                            "leave it out",
		// What isn't a name at all.
		"h:5432/d":                              "neither a URL",
		"u:p@h/d":                               "neither a URL",
		"-h h -U u":                             "neither a URL",
		"host=h sslmode=no-verify":              "value of sslmode is unknown",
		"host=/run/postgresql/.s.PGSQL.5432":    "write its directory",
		"postgres://u:p@::1/d":                  "an IPv6 address stands in brackets",
		"postgres://u@server:p@h:5432/d":        "%40",
		"postgres://u:p@a,u:p@b/d":              "%40",
		"postgres://${DB_USER}:p@h/d":           "wasn't put in",
		"postgres://u:${DB_PASSWORD}@h/d":       "wasn't put in",
		"postgres://u:[YOUR-PASSWORD]@h/d":      "wasn't put in",
		"host=h user='{{ .user }}'":             "wasn't put in",
		"host=h user=u password=$(DB_PASSWORD)": "wasn't put in",
	} {
		_, err := Parse(name)
		assert.ErrorContains(t, err, want, name)
	}
}

// TestVariablesThatPgxLeavesOut holds that variables of libpq count or are refused.
func TestVariablesThatPgxLeavesOut(t *testing.T) {
	clearEnv(t)
	for _, c := range []struct {
		variable, value, name string
		want                  string // of the error, none if there is none
		parameters            map[string]string
		nodes                 []string
	}{
		{variable: "PGHOSTADDR", value: "10.0.0.1", name: "", nodes: []string{"10.0.0.1:5432"}},
		{variable: "PGHOSTADDR", value: "10.0.0.1", name: "host=h port=7", nodes: []string{"10.0.0.1:7"}},
		{variable: "PGHOSTADDR", value: "10.0.0.1,::1", name: "host=a,b", nodes: []string{"10.0.0.1:5432", "[::1]:5432"}},
		{variable: "PGHOSTADDR", value: "10.0.0.1", name: "host=a,b", want: "1 addresses for 2 hosts"},
		{variable: "PGHOSTADDR", value: "10.0.0.1", name: "host=a;host=b", want: "unset it"},
		{variable: "PGHOSTADDR", value: "h", name: "host=a", want: "IP address"},
		{variable: "PGHOSTADDR", value: "10.0.0.1", name: "host=a hostaddr=10.0.0.2", nodes: []string{"10.0.0.2:5432"}},
		{variable: "PGCLIENTENCODING", value: "utf-8", name: "host=a", parameters: map[string]string{"client_encoding": "UTF8"}},
		{variable: "PGCLIENTENCODING", value: "auto", name: "host=a"},
		{variable: "PGCLIENTENCODING", value: "LATIN1", name: "host=a", want: "PGCLIENTENCODING must be UTF8"},
		{variable: "PGCLIENTENCODING", value: "LATIN1", name: "host=a client_encoding=UTF8", parameters: map[string]string{"client_encoding": "UTF8"}},
		{variable: "PGDATESTYLE", value: "ISO", name: "host=a", parameters: map[string]string{"datestyle": "ISO"}},
		{variable: "PGDATESTYLE", value: "ISO", name: "host=a datestyle=SQL", parameters: map[string]string{"datestyle": "SQL"}},
		{variable: "PGREQUIRESSL", value: "1", name: "host=a", want: "PGSSLMODE=require"},
		{variable: "PGREQUIRESSL", value: "1", name: "host=a sslmode=require"},
		{variable: "PGSSLMINPROTOCOLVERSION", value: "TLSv1.3", name: "host=a"},
		{variable: "PGSSLMINPROTOCOLVERSION", value: "x", name: "host=a", want: "want TLSv1"},
		{variable: "PGSSLMINPROTOCOLVERSION", value: "TLSv1.3", name: "host=a ssl_max_protocol_version=TLSv1.2", want: "the minimum must not exceed the maximum"},
		{variable: "PGSSLCRL", value: "x", name: "host=a", want: "PGSSLCRL can't be honoured"},
		{variable: "PGGSSENCMODE", value: "require", name: "host=a", want: "PGGSSENCMODE"},
		{variable: "PGGSSENCMODE", value: "disable", name: "host=a"},
		{variable: "PGHOST", value: "a,", name: "user=u", want: "empty element"},
		{variable: "PGHOST", value: "a:5432", name: "user=u"},
		{variable: "PGHOST", value: "a:1,[::1]:2", name: "user=u", nodes: []string{"a:1", "[::1]:2"}},
		{variable: "PGHOST", value: "a:1", name: "port=2", nodes: []string{"a:2"}},
		{variable: "PGHOST", value: "b:1", name: "host=a"},
		{variable: "PGHOST", value: "a\n", name: "user=u", want: "line break"},
		{variable: "PGUSER", value: "u\n", name: "host=a", want: "line break"},
		{variable: "PGDATABASE", value: "d\n", name: "host=a", want: "line break"},
		{variable: "PGUSER", value: "u,password=p", name: "host=a", want: "the value of user"},
	} {
		t.Run(c.variable+"="+c.value+" "+c.name, func(t *testing.T) {
			t.Setenv(c.variable, c.value)
			got, err := Parse(c.name)
			if c.want != "" {
				require.ErrorContains(t, err, c.want)
				return
			}
			require.NoError(t, err)
			if c.nodes == nil {
				c.nodes = []string{"a:5432"}
			}
			assert.Equal(t, c.nodes, names(got))
			assert.Equal(t, c.parameters, meaning(got).parameters)
		})
	}
}

// TestHostaddr connects to the address and compares certificates with the host.
func TestHostaddr(t *testing.T) {
	clearEnv(t)
	c, err := Parse("host=a.example,b.example hostaddr=10.0.0.1,10.0.0.2 user=u sslmode=verify-full")
	require.NoError(t, err)
	assert.Equal(t, []string{"10.0.0.1:5432", "10.0.0.2:5432"}, names(c))
	assert.Equal(t, "10.0.0.2", c.Nodes[1].Conn.Host)
	assert.Equal(t, "b.example", c.Nodes[1].Conn.TLSConfig.ServerName)
	c, err = Parse("host=a.example,a.example hostaddr=10.0.0.1,10.0.0.2 user=u")
	require.NoError(t, err)
	assert.Equal(t, []string{"10.0.0.1:5432", "10.0.0.2:5432"}, names(c), "one name, two addresses")
	assert.Equal(t, "10.0.0.2", c.Nodes[1].Conn.Fallbacks[0].Host)
}

// TestServiceFiles reads what libpq knows in a service file and pgx doesn't.
func TestServiceFiles(t *testing.T) {
	clearEnv(t)
	file := filepath.Join(t.TempDir(), "services")
	require.NoError(t, os.WriteFile(file, []byte("[t]\nhost=a:1,b\nuser=u\n[s]\r\nhost=a,b\r\nhostaddr=10.0.0.1,10.0.0.2\r\ndbname=d\r\ngssencmode=disable\r\n"+
		"fallback_application_name=f\r\nuser=u\r\n"), 0o600))
	t.Setenv("PGSERVICEFILE", file)
	for _, name := range []string{"service=s", "postgres:///?service=s"} {
		c, err := Parse(name)
		require.NoError(t, err)
		assert.Equal(t, []string{"10.0.0.1:5432", "10.0.0.2:5432"}, names(c))
		assert.Equal(t, "d", c.Nodes[1].Conn.Database)
		assert.Equal(t, map[string]string{"application_name": "f"}, c.Nodes[0].Conn.RuntimeParams)
	}
	c, err := Parse("service=t")
	require.NoError(t, err)
	assert.Equal(t, []string{"a:1", "b:5432"}, names(c))
}

func TestTLSVersions(t *testing.T) {
	clearEnv(t)
	t.Setenv("PGSSLMAXPROTOCOLVERSION", "TLSv1.3")
	for _, name := range []string{"host=a ssl_min_protocol_version=TLSv1.3", "postgres://a/?sslmode=require&ssl_min_protocol_version=tlsv1.3"} {
		c, err := Parse(name)
		require.NoError(t, err)
		assert.Equal(t, uint16(tls.VersionTLS13), c.Nodes[0].Conn.TLSConfig.MinVersion)
		assert.Equal(t, uint16(tls.VersionTLS13), c.Nodes[0].Conn.TLSConfig.MaxVersion)
		assert.Empty(t, c.Nodes[0].Conn.RuntimeParams)
	}
}
