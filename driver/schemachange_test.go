package driver_test

import (
	"context"
	"database/sql"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/drivertest"
)

// splitter is a server in memory that commits an open transaction when a schema
// change comes in it, as CockroachDB does with autocommit_before_ddl: the schema
// change then runs by itself, and so does everything after it. It keeps what has been
// committed.
type splitter struct {
	keepsWhole bool // autocommit_before_ddl is off
	// fail is asked before each statement, with how often it has come; its answer is
	// the SQLSTATE with which it fails, "EOF" to end the connection instead, or the name
	// of a routine that fails without a code of its own.
	fail func(sql string, times int) string
	// login, if set, is asked at each login; its answer is the SQLSTATE with which the
	// user is refused, or "".
	login func(user string) string

	mu        sync.Mutex
	times     map[string]int
	committed []string
	running   sync.WaitGroup
}

// open opens a DB on the server, which denies crdb_internal.
func (s *splitter) open(t *testing.T) *sql.DB {
	t.Helper()
	return s.openAs(t, "postgres://u@one:1/db?sslmode=disable", func(*driver.Config) {})
}

// openAs opens a DB on the server under any name.
func (s *splitter) openAs(t *testing.T, dsn string, change func(*driver.Config)) *sql.DB {
	t.Helper()
	s.times = map[string]int{}
	t.Cleanup(s.running.Wait) // after db is closed
	db := drivertest.OpenWith(t, dsn, func(c *driver.Config) {
		change(c)
		c.DialFunc = s.dial
	})
	require.NoError(t, db.Ping())
	return db
}

func (s *splitter) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	s.running.Go(func() { // ends when the client closes its side
		defer server.Close()
		(&splitSession{server: s, b: pgproto3.NewBackend(server, server), texts: map[string]string{}, status: 'I'}).serve()
	})
	return client, nil
}

func (s *splitter) rows() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]string(nil), s.committed...)
}

// verdict says how a statement ends.
func (s *splitter) verdict(sql string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.times[sql]++
	switch {
	case strings.Contains(sql, "crdb_internal"):
		return "42501"
	case s.fail == nil:
		return ""
	default:
		return s.fail(sql, s.times[sql])
	}
}

func (s *splitter) commit(texts ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.committed = append(s.committed, texts...)
}

type splitSession struct {
	server  *splitter
	b       *pgproto3.Backend
	texts   map[string]string // of prepared statements
	sql     string            // of the portal
	pending []string
	status  byte
	failed  bool // the rest up to Sync is ignored
}

func (s *splitSession) serve() {
	m, err := s.b.ReceiveStartupMessage()
	startup, ok := m.(*pgproto3.StartupMessage)
	if err != nil || !ok {
		s.ready() // any byte answers a liveness check
		return
	}
	if login := s.server.login; login != nil {
		if code := login(startup.Parameters["user"]); code != "" {
			s.b.Send(&pgproto3.ErrorResponse{Severity: "FATAL", SeverityUnlocalized: "FATAL", Code: code, Message: "no"})
			_ = s.b.Flush() // the login is over either way
			return
		}
	}
	s.b.Send(&pgproto3.AuthenticationOk{})
	for name, value := range map[string]string{
		"server_version": "13.0.0", "crdb_version": "CockroachDB CCL v25.1.0",
		"client_encoding": "UTF8", "standard_conforming_strings": "on",
	} {
		s.b.Send(&pgproto3.ParameterStatus{Name: name, Value: value})
	}
	s.ready()
	for {
		m, err := s.b.Receive()
		if err != nil || !s.answer(m) {
			return
		}
	}
}

// answer reports whether the session goes on.
func (s *splitSession) answer(m pgproto3.FrontendMessage) bool {
	if _, sync := m.(*pgproto3.Sync); s.failed && !sync {
		return true
	}
	switch m := m.(type) {
	case *pgproto3.Parse:
		s.texts[m.Name] = m.Query
		s.b.Send(&pgproto3.ParseComplete{})
	case *pgproto3.Describe:
		if m.ObjectType == 'S' {
			s.b.Send(&pgproto3.ParameterDescription{})
		}
		if isRoleProbe(s.sql) {
			s.b.Send(&pgproto3.RowDescription{Fields: []pgproto3.FieldDescription{{Name: []byte("role"), DataTypeOID: pgtype.TextOID}}})
		} else {
			s.b.Send(&pgproto3.NoData{})
		}
	case *pgproto3.Bind:
		s.sql = s.texts[m.PreparedStatement]
		s.b.Send(&pgproto3.BindComplete{})
	case *pgproto3.Execute:
		return s.execute(s.sql)
	case *pgproto3.Close:
		s.b.Send(&pgproto3.CloseComplete{})
	case *pgproto3.Query:
		for _, sql := range strings.Split(m.String, ";") {
			if !s.failed && !s.execute(strings.TrimSpace(sql)) {
				return false
			}
		}
		s.ready()
	case *pgproto3.Sync:
		s.ready()
	case *pgproto3.Terminate:
		return false
	}
	return true
}

func (s *splitSession) ready() {
	s.failed = false
	s.b.Send(&pgproto3.ReadyForQuery{TxStatus: s.status})
	_ = s.b.Flush() // a client that has gone is noticed by the next Receive
}

func (s *splitSession) execute(sql string) bool {
	word, _, _ := strings.Cut(strings.ToLower(sql), " ")
	if word == "create" && s.status == 'T' && !s.server.keepsWhole {
		s.server.commit(s.pending...)
		s.pending, s.status = nil, 'I'
	}
	tag := strings.ToUpper(word)
	switch code := s.server.verdict(sql); {
	case code == "EOF":
		return false
	case code != "":
		refusal := pgproto3.ErrorResponse{Severity: "ERROR", SeverityUnlocalized: "ERROR", Code: code, Message: "fails", File: "f", Routine: "r"}
		if len(code) != 5 {
			refusal.Code, refusal.Routine = "XX000", code
		}
		s.b.Send(&refusal)
		s.failed = true
		if s.status == 'T' {
			s.status = 'E'
		}
		if word == "commit" {
			if code == "XXA00" {
				s.server.commit(s.pending...)
			}
			s.pending, s.status = nil, 'I'
		}
		return true
	}
	switch {
	case isRoleProbe(sql):
		s.b.Send(&pgproto3.DataRow{Values: [][]byte{[]byte("writer")}})
	case word == "begin":
		s.status = 'T'
	case word == "commit" && s.status != 'E':
		s.server.commit(s.pending...)
		s.pending, s.status = nil, 'I'
	case word == "commit", word == "rollback":
		s.pending, s.status, tag = nil, 'I', "ROLLBACK"
	case word != "insert" && word != "create":
	case s.status == 'T':
		s.pending = append(s.pending, sql)
	default:
		s.server.commit(sql)
	}
	s.b.Send(&pgproto3.CommandComplete{CommandTag: []byte(tag)})
	return true
}

// isRoleProbe tells the question for the server's role, which is the only one that has
// an answer.
func isRoleProbe(sql string) bool {
	return strings.HasPrefix(sql, "select case when pg_catalog.pg_is_in_recovery()")
}

// once makes a statement fail when it comes first.
func once(text, code string) func(string, int) string {
	return func(sql string, times int) string {
		if sql == text && times == 1 {
			return code
		}
		return ""
	}
}

// runTexts runs statements in one RunTx and returns how often the closure was called.
func runTexts(t *testing.T, db *sql.DB, texts ...string) (calls int, err error) {
	t.Helper()
	err = driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
		calls++
		for _, text := range texts {
			if _, err := tx.ExecContext(ctx, text); err != nil {
				return err
			}
		}
		return nil
	})
	return calls, err
}

// A plain sql.Tx doesn't report either that nothing was committed.
func TestTxWithSchemaChange(t *testing.T) {
	server := &splitter{fail: once("insert c", "40001")}
	db := server.open(t)
	begin := func(texts ...string) *sql.Tx {
		tx, err := db.Begin()
		require.NoError(t, err)
		for _, text := range texts {
			_, err := tx.Exec(text)
			require.NoError(t, err)
		}
		return tx
	}
	tx := begin("insert a", "create b")
	_, err := tx.Exec("insert c")
	require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
	require.False(t, driver.IsRetryable(err))
	require.ErrorContains(t, err, "schema change")
	require.Equal(t, driver.CommitSent, driver.OutcomeOf(tx.Commit()))

	err = begin("insert a", "create b").Rollback()
	require.Equal(t, driver.Committed, driver.OutcomeOf(err))
	require.ErrorContains(t, err, "what ran before that stands")
	require.NoError(t, begin("insert a", "create b", "insert c").Commit())
	require.NoError(t, begin("insert a").Rollback())
	require.Equal(t, []string{"insert a", "create b", "insert a", "create b", "insert a", "create b", "insert c"}, server.rows())
}

// A commit of which only the schema change failed counts as committed, and its error
// says so.
func TestFailedSchemaChange(t *testing.T) {
	server := &splitter{keepsWhole: true, fail: once("commit", "XXA00")}
	_, err := runTexts(t, server.open(t), "insert a", "create b")
	var op *driver.OpError
	require.ErrorAs(t, err, &op)
	require.Equal(t, driver.Committed, op.Outcome)
	require.ErrorContains(t, err, "was committed, but a schema change of it has failed")
}

// A node of Spock that refuses a write without a code leaves the write set, and the
// statement goes to another one.
func TestWriteRefusedWithoutCode(t *testing.T) {
	server := &splitter{fail: once("insert a", "spock_ropost_parse_analyze")}
	var closed atomic.Int32 // counted as it happens: the server tells the next probe that it takes writes
	db := server.openAs(t, "postgres://u@one:1,two:1/db?sslmode=disable&engine=spock&probe_interval=1m", func(c *driver.Config) {
		c.Events.RoleChanged = func(_ string, to cluster.Role, _ string) {
			if to == cluster.RoleReadOnly {
				closed.Add(1)
			}
		}
	})
	_, err := db.Exec("insert a")
	require.NoError(t, err)
	require.Equal(t, []string{"insert a"}, server.rows())
	require.EqualValues(t, 1, closed.Load())
}

// The same holds where the connection breaks: during the schema change, after which
// nothing more is known of it, and after it, even if only a read was under way.
func TestSchemaChangeLosesConnection(t *testing.T) {
	for lost, rows := range map[string][]string{
		"create b": {"insert a"}, "select c": {"insert a", "create b"}, "insert d": {"insert a", "create b"},
	} {
		server := &splitter{fail: once(lost, "EOF")}
		db := server.open(t)
		calls, err := runTexts(t, db, "insert a", "create b", "select c", "insert d")
		require.Equal(t, 1, calls, lost)
		require.Equal(t, rows, server.rows(), lost)
		require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s: %v", lost, err)
	}
	server := &splitter{fail: once("insert a", "EOF")}
	calls, err := runTexts(t, server.open(t), "insert a", "create b")
	require.NoError(t, err)
	require.Equal(t, 2, calls, "nothing was committed before")
}

// Several commands in one text are one transaction, which a schema change among them
// divides too, so that the text isn't sent again.
func TestSchemaChangeAmongSeveral(t *testing.T) {
	server := &splitter{fail: once("insert c", "40001")}
	db := server.open(t)
	_, err := db.ExecContext(t.Context(), "insert a; create b; insert c")
	require.Error(t, err)
	require.Equal(t, []string{"insert a", "create b"}, server.rows())
	require.False(t, driver.IsRetryable(err))
}

// Retry, whose function has a transaction of its own, doesn't repeat it either.
func TestRetryWithSchemaChange(t *testing.T) {
	server := &splitter{fail: once("insert c", "40001")}
	db := server.open(t)
	calls := 0
	err := driver.Retry(t.Context(), nil, func(ctx context.Context) error {
		calls++
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		for _, text := range []string{"insert a", "create b", "insert c"} {
			if _, err := tx.ExecContext(ctx, text); err != nil {
				return err
			}
		}
		return tx.Commit()
	})
	require.Error(t, err)
	require.Equal(t, 1, calls)
	require.Equal(t, []string{"insert a", "create b"}, server.rows())
}

// What stands before a schema change is committed with it, so that RunTx doesn't run
// it again, whatever happens afterwards.
func TestRunTxWithSchemaChange(t *testing.T) {
	all := []string{"insert a", "create b", "insert c"}
	for name, c := range map[string]struct {
		server  *splitter
		calls   int
		rows    []string
		outcome driver.Outcome
	}{
		"all is well":              {&splitter{}, 1, all, driver.Committed},
		"a conflict afterwards":    {&splitter{fail: once("insert c", "40001")}, 1, all[:2], driver.CommitSent},
		"the change itself fails":  {&splitter{fail: once("create b", "40001")}, 1, all[:1], driver.CommitSent},
		"a conflict before":        {&splitter{fail: once("insert a", "40001")}, 2, all, driver.Committed},
		"whole, with a conflict":   {&splitter{keepsWhole: true, fail: once("insert c", "40001")}, 2, all, driver.Committed},
		"the change fails at last": {&splitter{keepsWhole: true, fail: once("commit", "XXA00")}, 1, all, driver.Committed},
	} {
		t.Run(name, func(t *testing.T) {
			db := c.server.open(t)
			calls, err := runTexts(t, db, all...)
			require.Equal(t, c.calls, calls, "%v", err)
			require.Equal(t, c.rows, c.server.rows())
			require.Equal(t, c.outcome, driver.OutcomeOf(err), "%v", err)
			require.False(t, driver.IsRetryable(err))
		})
	}
}

// A transaction that begins with a schema change is over after it, too: what follows runs
// by itself, and none of it is run again.
func TestSchemaChangeFirst(t *testing.T) {
	for name, c := range map[string]struct {
		fail    func(string, int) string
		calls   int
		rows    []string
		outcome driver.Outcome
	}{
		"all is well":             {nil, 1, []string{"create a", "insert b", "insert c"}, driver.Committed},
		"a conflict afterwards":   {once("insert c", "40001"), 1, []string{"create a", "insert b"}, driver.CommitSent},
		"a conflict right after":  {once("insert b", "40001"), 1, []string{"create a"}, driver.CommitSent},
		"the change itself fails": {once("create a", "40001"), 2, []string{"create a", "insert b", "insert c"}, driver.Committed},
	} {
		t.Run(name, func(t *testing.T) {
			server := &splitter{fail: c.fail}
			db := server.open(t)
			calls, err := runTexts(t, db, "create a", "insert b", "insert c")
			require.Equal(t, c.rows, server.rows())
			require.Equal(t, c.calls, calls, "%v", err)
			require.Equal(t, c.outcome, driver.OutcomeOf(err), "%v", err)
		})
	}
}

// An error without a known cause, which CockroachDB reports with XXUUU, is the
// statement's own: no breaker opens, however often it comes.
func TestUncategorizedError(t *testing.T) {
	server := &splitter{fail: func(sql string, _ int) string {
		if sql == "insert a" {
			return "XXUUU"
		}
		return ""
	}}
	db := server.open(t)
	for range 50 {
		_, err := db.Exec("insert a")
		require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%v", err)
		_, err = db.Exec("insert b")
		require.NoError(t, err)
	}
	for range 50 {
		_, err := db.Exec("insert a")
		require.ErrorContains(t, err, "XXUUU")
	}
	node := drivertest.ClusterOf(t, db).Stats().Nodes[0]
	require.Equal(t, health.Up, node.State)
	require.Equal(t, health.BreakerClosed, node.Breaker)
}
