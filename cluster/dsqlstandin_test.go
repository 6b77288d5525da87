package cluster_test

import (
	"context"
	"database/sql"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// dsqlStandIn is a proxy in memory that makes a simulated node answer like Aurora DSQL. It refuses
// a statement by letting the node run a prepared statement that doesn't exist, so that the
// transaction fails as after any error.
type dsqlStandIn struct {
	sim *simnode.Sim
	// version and majorVersion are the SQL that replaces version() and sys.dsql_major_version().
	version, majorVersion string
	// expiredToken makes the next login fail.
	expiredToken atomic.Bool
	open, logins atomic.Int64
	running      sync.WaitGroup

	mu       sync.Mutex
	faults   []*dsqlFault
	executed []string
	refused  []string
}

// dsqlFault hits the next statement that begins with prefix.
type dsqlFault struct {
	prefix string
	kind   dsqlFaultKind
}

type dsqlFaultKind uint8

const (
	noFault           dsqlFaultKind = iota
	unavailableBefore               // "server unavailable" in place of the statement
	unavailableAfter                // "server unavailable" after the statement's commit
	internalError                   // another XX000 in place of the statement
	responseLost                    // the connection ends after the statement's commit
)

const (
	tunnelDSN = "postgres://admin@tunnel/postgres?sslmode=disable"
	// The refusals are an SQLSTATE and a message.
	errUnavailable = "XX000 server unavailable"
	errInternal    = "XX000 internal error"
	errUnsupported = "0A000 not supported"
	errMixed       = "0A000 ddl and dml are not supported in the same transaction"
	errRowLimit    = "54000 transaction row limit exceeded"
)

var (
	dsqlUnsupported = regexp.MustCompile(`(^|; )(reset (role|session)|deallocate "|discard|close|unlisten|savepoint|set (local )?(\w+_timeout|default_))|` +
		`pg_(database|locks|stat_activity|prepared_statements|control_system|extension|is_in_recovery|backend_pid|advisory)|txid_`)
	dsqlDDL      = regexp.MustCompile(`(^|; )(create|alter|drop|grant|aws iam|call sys)`)
	dsqlWrite    = regexp.MustCompile(`(^|; )(insert|update|delete)`)
	dsqlRowCount = regexp.MustCompile(`generate_series\(1, (\d+)\)|^delete .* limit (\d+)`)
	dsqlRefusal  = regexp.MustCompile(`"refuse (\w{5}) (.*?)"`)
	dsqlOwnSQL   = regexp.MustCompile(`^(aws iam|call sys).*`)
)

// onDSQL runs a test in virtual time. The database has the roles admin and app, and the table
// items. No statement may be refused as unsupported.
func onDSQL(t *testing.T, test func(t *testing.T, s *dsqlStandIn)) {
	t.Helper()
	virtualtime.Test(t, func(t *testing.T) {
		s := &dsqlStandIn{sim: drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true}), version: "'PostgreSQL 16'", majorVersion: "1"}
		t.Cleanup(s.running.Wait)
		s.direct(t, `create role admin login; create role app login; create table items (id int primary key); alter table items owner to admin;
			grant all on items to app; grant all on schema public to admin; grant create on database postgres to admin; select 1`)
		test(t, s)
		assert.NotContains(t, strings.Join(s.refusals(), "\n"), "0A000")
	})
}

// direct runs statements past the proxy, and returns the integer that the last one selects.
func (s *dsqlStandIn) direct(t *testing.T, sql string) (n int) {
	t.Helper()
	db := drivertest.OpenSim(t, s.sim, true)
	defer db.Close()
	require.NoError(t, db.QueryRow(sql).Scan(&n))
	return n
}

func (s *dsqlStandIn) items(t *testing.T) int { return s.direct(t, "select count(*) from items") }

func (s *dsqlStandIn) openDB(t *testing.T, dsn string, changes ...func(*driver.Config)) *sql.DB {
	t.Helper()
	return drivertest.OpenWith(t, dsn, func(c *driver.Config) {
		c.DialFunc = s.dial
		for _, change := range changes {
			change(c)
		}
	})
}

// installFence returns the data source name of admin with a fence.
func (s *dsqlStandIn) installFence(t *testing.T) string {
	t.Helper()
	const dsn = tunnelDSN + "&commit_fence=table"
	require.NoError(t, cluster.InstallFence(t.Context(), s.config(t, dsn)))
	return dsn
}

func (s *dsqlStandIn) config(t *testing.T, dsn string) cluster.Config {
	t.Helper()
	config, err := cluster.ParseConfig(dsn)
	require.NoError(t, err)
	config.DialFunc = s.dial
	return config
}

func (s *dsqlStandIn) openCluster(t *testing.T, dsn string) *cluster.Cluster {
	t.Helper()
	longtest.CheckClock(t)
	c, err := cluster.Open(t.Context(), s.config(t, dsn))
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func (s *dsqlStandIn) fail(prefix string, kind dsqlFaultKind) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = append(s.faults, &dsqlFault{prefix, kind})
}

// count returns how many statements with a prefix have arrived.
func (s *dsqlStandIn) count(prefix string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(slices.DeleteFunc(slices.Clone(s.executed), func(sql string) bool { return !strings.HasPrefix(sql, prefix) }))
}

func (s *dsqlStandIn) refusals() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.refused)
}

func (s *dsqlStandIn) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	node, err := s.sim.Dial(ctx, network, s.sim.Node(1).Addr())
	if err != nil {
		return nil, err
	}
	client, proxy := net.Pipe()
	c := &dsqlSession{server: s, client: pgproto3.NewBackend(proxy, proxy), node: pgproto3.NewFrontend(node, node), texts: map[string]string{}}
	closeBoth := func() { _, _ = node.Close(), proxy.Close() }
	s.open.Add(1)
	s.running.Go(func() { // ends with either connection
		defer s.open.Add(-1)
		defer closeBoth()
		if c.logIn() {
			s.running.Go(func() { defer closeBoth(); c.forwardResponses() }) // ends with either connection
			c.forwardRequests()
		}
	})
	return client, nil
}

type dsqlSession struct {
	server *dsqlStandIn
	client *pgproto3.Backend
	node   *pgproto3.Frontend
	texts  map[string]string // of prepared statements
	// late is the dsqlFaultKind for the next ReadyForQuery.
	late atomic.Int32

	inBlock, hasDDL bool
	changedRows     int
}

func (c *dsqlSession) logIn() bool {
	m, err := c.client.ReceiveStartupMessage()
	startup, ok := m.(*pgproto3.StartupMessage)
	if err != nil || !ok {
		return false
	}
	if c.server.expiredToken.Swap(false) {
		c.client.Send(&pgproto3.ErrorResponse{Severity: "FATAL", Code: "08006", Message: "access denied"})
		_ = c.client.Flush() // the login is over either way
		return false
	}
	c.server.logins.Add(1)
	delete(startup.Parameters, "options")
	c.node.Send(startup)
	return c.node.Flush() == nil
}

func (c *dsqlSession) forwardRequests() {
	for {
		m, err := c.client.Receive()
		if err != nil {
			return
		}
		switch m := m.(type) {
		case *pgproto3.Parse:
			c.texts[m.Name], m.Query = m.Query, c.translate(m.Query)
		case *pgproto3.Bind:
			if refusal := c.judge(c.texts[m.PreparedStatement]); refusal != "" {
				m.PreparedStatement = "refuse " + refusal
			}
		case *pgproto3.Query:
			if refusal := c.judge(m.String); refusal != "" {
				m.String = `execute "refuse ` + refusal + `"`
			}
			m.String = c.translate(m.String)
			c.endImplicitTx()
		case *pgproto3.Sync:
			c.endImplicitTx()
		}
		c.node.Send(m)
		if c.node.Flush() != nil {
			return
		}
	}
}

// translate returns a text that the node can run.
func (c *dsqlSession) translate(sql string) string {
	if dsqlUnsupported.MatchString(sql) {
		return "select" // it is refused when it runs
	}
	return strings.NewReplacer("pg_catalog.version()", c.server.version, "sys.dsql_major_version()", c.server.majorVersion, " async ", " ").
		Replace(dsqlOwnSQL.ReplaceAllString(sql, "select"))
}

func (c *dsqlSession) endImplicitTx() {
	if !c.inBlock {
		c.hasDDL, c.changedRows = false, 0
	}
}

// judge returns the refusal of a statement, or "".
func (c *dsqlSession) judge(sql string) (refusal string) {
	s := c.server
	s.mu.Lock()
	defer s.mu.Unlock()
	s.executed = append(s.executed, sql)
	if refusal = c.applyRules(sql); refusal != "" {
		s.refused = append(s.refused, refusal+": "+sql)
		return refusal
	}
	i := slices.IndexFunc(s.faults, func(f *dsqlFault) bool { return strings.HasPrefix(sql, f.prefix) })
	if i < 0 {
		return ""
	}
	kind := s.faults[i].kind
	s.faults = slices.Delete(s.faults, i, i+1)
	if kind == unavailableAfter || kind == responseLost {
		c.late.Store(int32(kind))
	}
	return map[dsqlFaultKind]string{unavailableBefore: errUnavailable, internalError: errInternal}[kind]
}

func (c *dsqlSession) applyRules(sql string) (refusal string) {
	c.inBlock = strings.HasPrefix(sql, "begin") || c.inBlock && sql != "commit" && sql != "rollback"
	c.hasDDL = c.hasDDL || dsqlDDL.MatchString(sql)
	if count := dsqlRowCount.FindStringSubmatch(sql); count != nil {
		n, _ := strconv.Atoi(count[1] + count[2])
		c.changedRows += n
	} else if dsqlWrite.MatchString(sql) {
		c.changedRows++
	}
	switch {
	case sql == "rollback":
		return ""
	case dsqlUnsupported.MatchString(sql):
		return errUnsupported
	case c.hasDDL && c.changedRows > 0:
		return errMixed
	case c.changedRows > 3000, strings.HasPrefix(sql, "delete") && !strings.Contains(sql, " limit "):
		return errRowLimit
	default:
		return ""
	}
}

func (c *dsqlSession) forwardResponses() {
	for {
		m, err := c.node.Receive()
		if err != nil {
			return
		}
		late := dsqlFaultKind(c.late.Load())
		switch m := m.(type) {
		case *pgproto3.ParameterStatus:
			if strings.HasPrefix(m.Name, "simnode.") {
				continue
			}
			if m.Name == "server_version" {
				m.Value = "16.15"
			}
		case *pgproto3.ErrorResponse:
			if refusal := dsqlRefusal.FindStringSubmatch(m.Message); refusal != nil {
				*m = pgproto3.ErrorResponse{Severity: "ERROR", Code: refusal[1], Message: refusal[2]}
			}
		case *pgproto3.CommandComplete:
			if late != noFault && string(m.CommandTag) == "COMMIT" {
				continue
			}
		case *pgproto3.ReadyForQuery:
			c.late.Store(int32(noFault))
			if late == responseLost {
				return
			}
			if late == unavailableAfter {
				c.client.Send(&pgproto3.ErrorResponse{Severity: "ERROR", Code: errUnavailable[:5], Message: errUnavailable[6:]})
			}
		}
		c.client.Send(m)
		if c.client.Flush() != nil {
			return
		}
	}
}
