package drivertest

import (
	"context"
	"database/sql"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
)

// Splitter is a server in memory that commits an open transaction when a schema
// change comes in it, as CockroachDB does with autocommit_before_ddl: the schema
// change then runs by itself, and so does everything after it. It keeps what has been
// committed. It also knows UPSERT and USE, and a changefeed, which sends two rows and never ends.
type Splitter struct {
	KeepsWhole bool // autocommit_before_ddl is off
	// FailsAtParse makes the server commit, and consult Fail, when a schema change in a
	// transaction is parsed. Fail must then refuse it.
	FailsAtParse bool
	// Fail is asked before each statement, with how often it has come; its answer is
	// the SQLSTATE with which it fails, "EOF" to end the connection instead, or the name
	// of a routine that fails without a code of its own.
	Fail func(sql string, times int) string
	// Login, if set, is asked at each login; its answer is the SQLSTATE with which the
	// user is refused, or "".
	Login func(user string) string
	// Values has the queries that return a row, with its one text.
	Values map[string]string
	// Running counts the sessions that are being served.
	Running sync.WaitGroup

	mu        sync.Mutex
	times     map[string]int
	parses    map[string]int
	committed []string
}

// Open opens a DB on the server, which denies crdb_internal.
func (s *Splitter) Open(t *testing.T) *sql.DB {
	t.Helper()
	return s.OpenAs(t, "postgres://u@one:1/db?sslmode=disable", func(*driver.Config) {})
}

// OpenAs opens a DB on the server under any name.
func (s *Splitter) OpenAs(t *testing.T, dsn string, change func(*driver.Config)) *sql.DB {
	t.Helper()
	t.Cleanup(s.Running.Wait) // after db is closed
	db := OpenWith(t, dsn, func(c *driver.Config) {
		change(c)
		c.DialFunc = s.Dial
	})
	require.NoError(t, db.Ping())
	return db
}

// Dial opens a session. It is a DialFunc.
func (s *Splitter) Dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	s.Running.Go(func() { // ends when the client closes its side
		defer server.Close()
		(&splitSession{server: s, b: pgproto3.NewBackend(server, server), texts: map[string]string{}, status: 'I'}).serve()
	})
	return client, nil
}

// Counts returns how often a statement has been parsed by the extended protocol, and how often it has run.
func (s *Splitter) Counts(sql string) (parses, runs int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.parses[sql], s.times[sql]
}

func (s *Splitter) countParse(sql string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.parses == nil {
		s.parses = map[string]int{}
	}
	s.parses[sql]++
}

// Rows returns the statements that have been committed. After USE, they begin with the database
// and a colon.
func (s *Splitter) Rows() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]string(nil), s.committed...)
}

// verdict says how a statement ends.
func (s *Splitter) verdict(sql string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.times == nil {
		s.times = map[string]int{}
	}
	s.times[sql]++
	switch {
	case strings.Contains(sql, "crdb_internal"):
		return "42501"
	case s.Fail == nil:
		return ""
	default:
		return s.Fail(sql, s.times[sql])
	}
}

func (s *Splitter) commit(texts ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.committed = append(s.committed, texts...)
}

type splitSession struct {
	server  *Splitter
	b       *pgproto3.Backend
	texts   map[string]string // of prepared statements
	sql     string            // of the portal
	pending []string
	status  byte
	prefix  string // names the database after USE
	failed  bool   // the rest up to Sync is ignored
}

func (s *splitSession) serve() {
	m, err := s.b.ReceiveStartupMessage()
	startup, ok := m.(*pgproto3.StartupMessage)
	if err != nil || !ok {
		s.ready() // any byte answers a liveness check
		return
	}
	if login := s.server.Login; login != nil {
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
		if s.server.FailsAtParse && s.split(m.Query) {
			return s.execute(m.Query)
		}
		s.server.countParse(m.Query)
		s.texts[m.Name] = m.Query
		s.b.Send(&pgproto3.ParseComplete{})
	case *pgproto3.Describe:
		sql := s.sql
		if m.ObjectType == 'S' {
			sql = s.texts[m.Name]
			s.b.Send(&pgproto3.ParameterDescription{})
		}
		if !s.describeRows(sql) {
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
		for sql := range strings.SplitSeq(m.String, ";") {
			if s.failed {
				break
			}
			sql = strings.TrimSpace(sql)
			s.describeRows(sql)
			if !s.execute(sql) {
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

// describeRows sends the description of a statement's rows, and reports whether it has any.
func (s *splitSession) describeRows(sql string) bool {
	hasRows := isRoleProbe(sql) || isChangefeed(sql) || s.server.Values[sql] != ""
	if hasRows {
		s.b.Send(&pgproto3.RowDescription{Fields: []pgproto3.FieldDescription{{Name: []byte("value"), DataTypeOID: pgtype.TextOID}}})
	}
	return hasRows
}

// streamChanges sends a changefeed's rows, and returns when the client leaves.
func (s *splitSession) streamChanges() {
	s.b.Send(&pgproto3.DataRow{Values: [][]byte{[]byte("first")}})
	s.b.Send(&pgproto3.DataRow{Values: [][]byte{[]byte("second")}})
	for err := s.b.Flush(); err == nil; {
		var m pgproto3.FrontendMessage
		m, err = s.b.Receive()
		if _, leaves := m.(*pgproto3.Terminate); leaves {
			return
		}
	}
}

func (s *splitSession) ready() {
	s.failed = false
	s.b.Send(&pgproto3.ReadyForQuery{TxStatus: s.status})
	_ = s.b.Flush() // a client that has gone is noticed by the next Receive
}

// split commits the open transaction if sql is a schema change, and reports whether it has.
func (s *splitSession) split(sql string) bool {
	if !strings.HasPrefix(strings.ToLower(sql), "create") || s.status != 'T' || s.server.KeepsWhole {
		return false
	}
	s.server.commit(s.pending...)
	s.pending, s.status = nil, 'I'
	return true
}

func (s *splitSession) execute(sql string) bool {
	word, rest, _ := strings.Cut(strings.ToLower(sql), " ")
	s.split(sql)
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
	case s.server.Values[sql] != "":
		s.b.Send(&pgproto3.DataRow{Values: [][]byte{[]byte(s.server.Values[sql])}})
	case isChangefeed(sql):
		s.streamChanges()
		return false
	case word == "use":
		s.prefix = rest + ": "
	case sql == "reset all":
		s.prefix = ""
	case word == "begin":
		s.status = 'T'
	case word == "commit" && s.status != 'E':
		s.server.commit(s.pending...)
		s.pending, s.status = nil, 'I'
	case word == "commit", word == "rollback":
		s.pending, s.status, tag = nil, 'I', "ROLLBACK"
	case word != "insert" && word != "upsert" && word != "create":
	case s.status == 'T':
		s.pending = append(s.pending, s.prefix+sql)
	default:
		s.server.commit(s.prefix + sql)
	}
	s.b.Send(&pgproto3.CommandComplete{CommandTag: []byte(tag)})
	return true
}

func isChangefeed(sql string) bool { return strings.Contains(sql, " changefeed ") }

// isRoleProbe recognises the query for the server's role.
func isRoleProbe(sql string) bool {
	return strings.HasPrefix(sql, "select case when pg_catalog.pg_is_in_recovery()")
}
