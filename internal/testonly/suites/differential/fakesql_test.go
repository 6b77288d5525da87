package differential_test

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/engine"
	"github.com/anywriter/anywriter/internal/stmtclass"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// The statements of the workload. $1 is always the ID of the operation.
const (
	insertSQL   = "insert into orders values ($1)"
	readSQL     = "select count(*) from orders where id <> $1 and id = $2"
	slowReadSQL = "select count(*) from orders where id = $1 and note like '%slow%'"
	failingSQL  = "select count(*) / 0 from orders where id = $1"
	// timedReadSQL takes $2 microseconds.
	timedReadSQL = "select count(*) from orders where id = $1 and total > $2"

	setPathSQL       = "set search_path = shop"
	allowWritesSQL   = "set default_transaction_read_only = off"
	resetReadOnlySQL = "reset default_transaction_read_only"
	setTimeoutSQL    = "set lock_timeout = '1s'"
	// setTenantSQL is followed by a name.
	setTenantSQL = "set app.tenant = "
	// callSQL calls a function of the program, which may leave state.
	callSQL        = "select set_tenant()"
	writingCallSQL = "insert into audit select set_tenant()"
	// lockSQL never waits.
	lockSQL   = "select pg_advisory_lock(1)"
	unlockSQL = "select pg_advisory_unlock_all()"
)

// slowReadTime is long enough for a burst to fill a pool. It is so short that a single
// connection serves a whole burst within a probe interval, so the comparison doesn't
// depend on how many connections a pool has.
const slowReadTime = 6 * time.Millisecond

// fakeMaxConnections is the max_connections that the servers report. Half of it is room for every load.
const fakeMaxConnections = 1000

// fakeStatement is a statement that a fakeServer knows.
type fakeStatement struct {
	// tag is the command tag. It is empty for an empty query.
	tag             string
	params, columns int
	// hasNote is set if the last parameter is a bytea. run gets its length.
	hasNote bool
	// readsControlFile is set if the statement needs the privilege for pg_control_system() or a similar function.
	readsControlFile bool
	// returnsBytea is set if the statement leaves the format of a start time to bytea_output.
	returnsBytea bool
	// run returns at most one row, or the SQLSTATE of an error. A space and a message may follow that.
	run func(s *fakeSession, args []int64) (row []any, code string)
}

// command returns a statement that has no result and can't fail.
func command(tag string, run func(*fakeSession)) *fakeStatement {
	return &fakeStatement{tag: tag, run: func(s *fakeSession, _ []int64) ([]any, string) {
		run(s)
		return nil, ""
	}}
}

// query returns a statement that has one row and can't fail.
func query(columns int, row func(*fakeSession) []any) *fakeStatement {
	return &fakeStatement{tag: "SELECT 1", columns: columns, run: func(s *fakeSession, _ []int64) ([]any, string) { return row(s), "" }}
}

// parse returns the statement for a text. An unknown text fails the test: an error
// instead of the answer would hide the code that depends on it.
func (e *environment) parse(sql string) *fakeStatement {
	if e.statements[sql] == nil {
		text := strings.TrimSpace(strings.TrimSuffix(sql, stmtclass.HousekeepingSuffix))
		e.statements[sql] = cmp.Or(workloadStatement(text), quietStatement(text), settingStatement(text), fenceStatement(text), recordStatement(text),
			e.setup.replication.statement(text), profileStatement(text), sessionStatement(strings.ToLower(text)))
		if statement := e.statements[sql]; statement != nil {
			statement.readsControlFile = strings.Contains(text, "pg_control_")
			statement.returnsBytea = strings.Count(text, "timestamptz_send(") > strings.Count(text, "encode(pg_catalog.timestamptz_send(")
		}
	}
	if e.statements[sql] == nil {
		e.t.Errorf("the fake server doesn't know this statement; add it to fakesql_test.go: %s", sql)
		e.statements[sql] = &fakeStatement{run: func(*fakeSession, []int64) ([]any, string) { return nil, "42601" }}
	}
	return e.statements[sql]
}

func workloadStatement(sql string) *fakeStatement {
	statement := &fakeStatement{tag: "SELECT 1", params: strings.Count(sql, "$"), columns: 1}
	var run func(s *fakeSession, args []int64) ([]any, string)
	switch sql {
	case insertSQL:
		statement.tag, statement.columns = "INSERT 0 1", 0
		run = (*fakeSession).insert
	case readSQL:
		run = func(s *fakeSession, args []int64) ([]any, string) { return []any{s.env.rows[args[1]]}, "" }
	case slowReadSQL:
		run = func(s *fakeSession, _ []int64) ([]any, string) {
			s.busyFor += slowReadTime
			return []any{int64(0)}, ""
		}
	case timedReadSQL:
		run = func(s *fakeSession, args []int64) ([]any, string) {
			s.busyFor += time.Duration(args[1]) * time.Microsecond
			return []any{int64(0)}, ""
		}
	case failingSQL:
		run = func(*fakeSession, []int64) ([]any, string) { return nil, divisionByZero }
	default:
		return nil
	}
	statement.run = func(s *fakeSession, args []int64) ([]any, string) {
		s.env.servedBy[args[0]], s.env.ranOn[args[0]] = s.source(), s.sessionFacts
		if code := s.server.workloadError; code != "" {
			return nil, code
		}
		return run(s, args)
	}
	return statement
}

const divisionByZero = "22012"

func (s *fakeSession) insert(args []int64) ([]any, string) {
	if s.readOnly() {
		return nil, "25006"
	}
	s.inserted = append(s.inserted, args[0])
	if s.env.setup.replication != "" {
		s.env.inserts = append(s.env.inserts, insertion{args[0], s.server.number, s.txSentAt})
	}
	return nil, ""
}

// readOnly is transaction_read_only.
func (s *fakeSession) readOnly() bool {
	return s.server.standby || cmp.Or(s.txReadOnly, s.sessionReadOnly, onOff(s.server.readOnlyDefault)) == "on"
}

func (s *fakeSession) commit() {
	for _, id := range s.inserted {
		s.env.rows[id]++
		s.env.commits[id]++
		s.dropsReply = s.env.losesReply(id)
	}
	if len(s.inserted) > 0 {
		s.busyFor += s.env.setup.commitTime
	}
	maps.Copy(s.env.fenceRows, s.fenceRows)
	s.rollback()
}

func (s *fakeSession) rollback() {
	s.status, s.txReadOnly = 'I', ""
	delete(s.server.transactions, s)
	s.txSettings = hookSettings{}
	s.inserted, s.fenceRows = nil, nil
}

func (s *fakeSession) resetAll() {
	s.sessionReadOnly = ""
	s.sessionFacts = sessionFacts{loggedInAt: s.loggedInAt, serverNumber: s.serverNumber, hasLock: s.hasLock, hasDBLock: s.hasDBLock}
}

// profileStatement knows the queries of the driver's profiles for PostgreSQL and for a synchronous cluster.
func profileStatement(sql string) *fakeStatement {
	profile, _ := engine.ByName("postgres")
	synchronous, _ := engine.ByName("synchronous")
	switch {
	case sql == synchronous.SessionCheck:
		return query(2, func(*fakeSession) []any { return []any{nil, nil} })
	case strings.HasPrefix(sql, "set local "), sql == "set transaction isolation level read committed":
		return command("SET", func(*fakeSession) {})
	case sql == profile.Probe:
		return query(1, func(s *fakeSession) []any { return []any{s.role()} })
	case sql == engine.DrainQuery:
		return query(1, func(s *fakeSession) []any {
			if s.server.drained {
				return []any{engine.DrainSlot}
			}
			return nil
		})
	case sql == profile.History, sql == profile.Timeline:
		return query(1, func(s *fakeSession) []any { return []any{s.server.timeline} })
	case sql == profile.Progress:
		columns := countColumns(sql)
		return query(columns, func(s *fakeSession) []any { return s.server.progress(columns) })
	case strings.HasPrefix(profile.Progress, sql+", "):
		return query(1, func(s *fakeSession) []any { return []any{s.server.startTime()} })
	case sql == profile.Identity:
		return query(3, func(s *fakeSession) []any { return s.server.identity() })
	case strings.Contains(sql, profile.Identity) && strings.Contains(sql, "pg_backend_pid"):
		return query(4, func(s *fakeSession) []any { return append(s.server.identity(), s.pid) })
	case strings.Contains(sql, profile.IdentityFallback) && strings.Contains(sql, "pg_backend_pid"):
		return query(4, func(s *fakeSession) []any {
			row := append(s.env.setup.replication.identity(s.server, profile), s.pid)
			row[0], row[1] = nil, "/5432/"+s.server.startTime()
			return row
		})
	case timelineCheckPattern.MatchString(sql):
		return timelineCheck(timelineCheckPattern.FindStringSubmatch(sql))
	case strings.Contains(sql, "inet_client_port()"):
		return query(1, func(*fakeSession) []any { return []any{" "} })
	case strings.Contains(sql, "pg_catalog.current_setting('max_connections')"):
		return query(1, func(*fakeSession) []any { return []any{fakeMaxConnections} })
	case strings.HasPrefix(sql, "show pool_version"):
		return &fakeStatement{run: func(*fakeSession, []int64) ([]any, string) { return nil, "42704" }}
	case strings.Contains(sql, "from pg_catalog.pg_type t"), strings.Contains(sql, "from pg_catalog.pg_prepared_statements"):
		return command("SELECT 0", func(*fakeSession) {}) // a hook registers no types, and prepares nothing
	case sql == "deallocate all":
		return command("DEALLOCATE ALL", func(s *fakeSession) { clear(s.prepared) })
	case sql == "discard all":
		return command("DISCARD ALL", func(s *fakeSession) {
			s.resetAll()
			s.hasLock, s.hasDBLock = false, false
			clear(s.prepared)
		})
	case sql == `reset "default_transaction_read_only"`:
		return command("RESET", func(s *fakeSession) { s.sessionReadOnly = "" })
	case sql == "reset all":
		return command("RESET", (*fakeSession).resetAll)
	case strings.Contains(sql, "pg_advisory_unlock_all()"):
		return command("SELECT 0", func(s *fakeSession) { s.hasLock, s.hasDBLock = false, false })
	case strings.Contains(sql, "from pg_catalog.pg_locks"):
		return &fakeStatement{tag: "SELECT 1", columns: 6, run: func(s *fakeSession, _ []int64) ([]any, string) {
			if !s.hasDBLock {
				return nil, ""
			}
			return []any{1, 0, 2, 1, "ExclusiveLock", "t"}, ""
		}}
	case slices.Contains(strings.Split(profile.Reset, "; "), sql):
		return command("RESET", func(*fakeSession) {})
	default:
		return nil
	}
}

// timelineCheckPattern matches the query that fails on a primary below a timeline, with that
// timeline and the text of the error.
var timelineCheckPattern = regexp.MustCompile(`^select \(case .*pg_walfile_name.* >= '([0-9A-F]{8})' .* else '(.*)' end\)`)

func timelineCheck(match []string) *fakeStatement {
	return &fakeStatement{tag: "SELECT 1", columns: 1, run: func(s *fakeSession, _ []int64) ([]any, string) {
		if !s.server.standby && fmt.Sprintf("%08X", s.server.timeline) < match[1] {
			return nil, "22P02 " + match[2]
		}
		return []any{0}, ""
	}}
}

// role is the answer to the probe.
func (s *fakeSession) role() string {
	switch {
	case s.server.standby:
		return "standby"
	case !s.readOnly():
		return "writer"
	case s.sessionReadOnly != "":
		return "writer, read-only by choice"
	default:
		return "read-only"
	}
}

func (s *fakeServer) startTime() string {
	if s.startedAt.IsZero() {
		return fmt.Sprintf(`\x%08x%08x`, s.number, s.starts)
	}
	return fmt.Sprintf(`\x%016x`, sinceEpoch(s.startedAt).Microseconds())
}

// uptime returns the seconds since the start.
func (s *fakeServer) uptime() string {
	if s.startedAt.IsZero() {
		return "3600.0"
	}
	return fmt.Sprintf("%.6f", time.Since(s.startedAt).Seconds())
}

func (s *fakeServer) identity() []any {
	return []any{s.system, fmt.Sprintf("%d/5432/%s", s.system, s.startTime()), "plpgsql"}
}

// progress describes a server without logical replication.
func (s *fakeServer) progress(columns int) []any {
	position := cmp.Or(s.position, "0/1000000")
	row := []any{s.startTime(), position, nil, nil, s.uptime(), "", ""}
	if s.standby {
		row[2], row[3], row[4] = cmp.Or(s.received, position), "f", nil
	}
	for len(row) < columns {
		row = append(row, "f")
	}
	return row
}

// countColumns counts the columns of a SELECT whose FROM has one item.
func countColumns(sql string) int {
	columns, depth, quoted := 1, 0, false
	for _, c := range sql {
		switch {
		case c == '\'':
			quoted = !quoted
		case quoted:
		case c == '(':
			depth++
		case c == ')':
			depth--
		case c == ',' && depth == 0:
			columns++
		}
	}
	return columns
}

// backendPIDPattern matches the query by which the driver recognises a pooler. With a
// process ID, the query divides by zero in any other session.
var backendPIDPattern = regexp.MustCompile(`^select pg_catalog\.pg_backend_pid\(\)(?: / .* = (\d+)\).*)?$`)

// sessionStatement knows transaction control, settings, and the pools' other queries.
func sessionStatement(sql string) *fakeStatement {
	switch match := backendPIDPattern.FindStringSubmatch(sql); {
	case match != nil:
		return &fakeStatement{tag: "SELECT 1", columns: 1, run: func(s *fakeSession, _ []int64) ([]any, string) {
			if match[1] != "" && match[1] != fmt.Sprint(s.pid) {
				return nil, divisionByZero
			}
			return []any{s.pid}, ""
		}}
	case sql == "", strings.HasPrefix(sql, "--"):
		return command("", func(s *fakeSession) { s.env.pingedForbidden = s.env.pingedForbidden || s.source().forbidden() })
	case strings.HasPrefix(sql, "begin"):
		return &fakeStatement{tag: "BEGIN", run: func(s *fakeSession, _ []int64) ([]any, string) { return nil, s.begin(sql) }}
	case sql == "commit":
		return command("COMMIT", (*fakeSession).commit)
	case sql == "rollback":
		return command("ROLLBACK", (*fakeSession).rollback)
	case sql == setPathSQL:
		return command("SET", func(s *fakeSession) { s.hasPath = true })
	case sql == setTimeoutSQL:
		return command("SET", func(s *fakeSession) { s.hasTimeout = true })
	case strings.HasPrefix(sql, setTenantSQL):
		return command("SET", func(s *fakeSession) { s.tenant = sql[len(setTenantSQL):] })
	case sql == callSQL, sql == writingCallSQL:
		return command("SELECT 0", func(*fakeSession) {})
	case sql == lockSQL:
		return command("SELECT 0", func(s *fakeSession) { s.hasLock = true })
	case sql == allowWritesSQL:
		return command("SET", func(s *fakeSession) { s.sessionReadOnly = "off" })
	case strings.HasPrefix(sql, "select pg_catalog.set_config('default_transaction_read_only', 'on', false) where"):
		return command("SELECT 0", func(s *fakeSession) {
			if cmp.Or(s.sessionReadOnly, onOff(s.server.readOnlyDefault)) == "off" {
				s.sessionReadOnly = "on"
			}
		})
	case sql == resetReadOnlySQL:
		return command("RESET", func(s *fakeSession) { s.sessionReadOnly = "" })
	case sql == "show transaction_read_only":
		return query(1, func(s *fakeSession) []any { return []any{onOff(s.readOnly())} })
	case sql == "select pg_is_in_recovery()":
		return query(1, func(s *fakeSession) []any { return []any{boolText(s.server.standby)} })
	case sql == "select 1":
		return query(1, func(*fakeSession) []any { return []any{1} })
	case strings.Contains(sql, "from pg_catalog.pg_proc"), strings.Contains(sql, "from pg_catalog.pg_depend"):
		return command("SELECT 0", func(*fakeSession) {}) // the program has no functions
	default:
		return nil
	}
}

func (s *fakeSession) begin(sql string) (code string) {
	s.status = 'T'
	s.server.transactions[s] = time.Now()
	if match := isolationPattern.FindStringSubmatch(sql); match != nil {
		s.txSettings.isolation = match[1]
	}
	switch {
	case strings.Contains(sql, "read only"):
		s.txReadOnly = "on"
	case strings.Contains(sql, "read write") && s.server.standby:
		s.rollback()
		return "0A000"
	case strings.Contains(sql, "read write"):
		s.txReadOnly = "off"
	}
	return ""
}

// The fake servers answer the profile's queries as real ones do, apart from the digits.
// This test fails when a query has changed its columns.
func TestFakeServerAnswersLikePostgres(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	profile, _ := engine.ByName("postgres")
	number := regexp.MustCompile(`\\x[0-9a-f]+|\b[0-9a-f]{16}\b|\b[0-9][0-9A-F]*\b`)
	answers := func(t *testing.T, config *pgconn.Config) (rows []string) {
		conn, err := pgconn.ConnectConfig(t.Context(), config)
		require.NoError(t, err)
		defer conn.Close(t.Context())
		for _, sql := range []string{profile.Probe, profile.Identity, profile.History, profile.Progress} {
			result := conn.ExecParams(t.Context(), sql, nil, nil, nil, nil).Read()
			require.NoError(t, result.Err)
			rows = append(rows, number.ReplaceAllString(fmt.Sprintf("%s", result.Rows), "N"))
		}
		return rows
	}
	primary := pgtest.Start(t, pgtest.Options{})
	for i, server := range []*pgtest.Server{primary, primary.Standby(t)} {
		config, err := pgconn.ParseConfig(server.DSN())
		require.NoError(t, err)
		var fake []string
		synctest.Test(t, func(t *testing.T) {
			env := newEnvironment(t, setup{servers: 2, targets: []target{target(i)}, front: noPooler})
			config, err := pgconn.ParseConfig(env.dsn())
			require.NoError(t, err)
			config.DialFunc, config.LookupFunc = env.dial, lookupNothing
			fake = answers(t, config)
		})
		var got []string
		for deadline := time.Now().Add(usualTimeout); !slices.Equal(got, fake) && time.Now().Before(deadline); {
			got = answers(t, config) // a standby's WAL receiver starts a moment after the server
		}
		require.Equal(t, got, fake)
	}
}
