package simtest_test

import (
	"database/sql"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode/simtest"
)

// wideSchema has 60 tables with keys, checks and indexes.
func wideSchema() string {
	var sql strings.Builder
	sql.WriteString("create table accounts (id bigserial primary key, email text not null unique); insert into accounts (email) values ('first');")
	for i := range 59 {
		fmt.Fprintf(&sql, `create table t%[1]d (id bigserial primary key, account_id bigint not null references accounts on delete cascade,
			name text not null, state text not null default 'new' check (state in ('new', 'done')), total numeric check (total >= 0),
			created_at timestamptz not null default now(), unique (account_id, name));
			create index on t%[1]d (created_at);`, i)
	}
	return sql.String()
}

const statementsPerTable = 4

// twentyStatements write and read five tables of wideSchema. Each takes the number 1.
func twentyStatements() (statements []string) {
	for i := range 5 {
		statements = append(statements,
			fmt.Sprintf("insert into t%d (account_id, name, total) values ($1, 'a', 5)", i),
			fmt.Sprintf("select * from t%d t join accounts a on a.id = t.account_id where a.id = $1", i),
			fmt.Sprintf("update t%d set state = 'done' where id = $1", i),
			fmt.Sprintf("select count(*) from t%d where account_id = $1 and state = 'done'", i))
	}
	return statements
}

func execAll(t testing.TB, db *sql.DB, statements []string) {
	for _, statement := range statements {
		_, err := db.Exec(statement, 1)
		require.NoError(t, err)
	}
}

// BenchmarkOneTest reports the processor time of a whole test on wideSchema: New, its statements, and its end.
//
//	ANYWRITER_PG18_BIN=… go test ./simnode/simtest -run '^$' -bench OneTest -benchtime 500x
//
// With the variable, and on Linux, it also reports that time as a multiple of the same test's on PostgreSQL
// with fsync off. There the time of pgx's driver and of all the server's processes counts.
//
//   - of-template: each test creates a database from a template, connects, and drops the database.
//   - of-kept: all tests use one database and one connection, which keeps its prepared statements. Each test
//     deletes the rows that it has written.
func BenchmarkOneTest(b *testing.B) {
	schema := sqlText(wideSchema())
	var postgres *postgresSuite
	if os.Getenv(pg18Variable) != "" {
		postgres = startPostgresSuite(b)
	}
	for _, statements := range [][]string{{"select email from accounts where id = $1"}, twentyStatements()} {
		b.Run(fmt.Sprint("statements=", len(statements)), func(b *testing.B) {
			run := func() {
				test := runInner(b, func(t testing.TB) { execAll(t, simtest.New(t, schema).SQL(), statements) })
				require.False(b, test.failed, test.log.String())
			}
			run() // builds the schema
			b.ReportAllocs()
			began := longtest.CPUTime()
			for b.Loop() {
				run()
			}
			ours := (longtest.CPUTime() - began).Seconds() / float64(b.N)
			b.ReportMetric(ours*1e3, "cpu-ms/op")
			if postgres != nil {
				b.ReportMetric(ours/postgres.withTemplate(b, statements).Seconds(), "of-template")
				b.ReportMetric(ours/postgres.withKeptDatabase(b, statements).Seconds(), "of-kept")
			}
		})
	}
}

const pg18Variable = "ANYWRITER_PG18_BIN"

// postgresSuite is a server with wideSchema in the databases "wide", a template, and "kept".
type postgresSuite struct {
	server *pgtest.Server
	admin  *sql.DB
}

func startPostgresSuite(b *testing.B) *postgresSuite {
	s := &postgresSuite{server: pgtest.StartFrom(b, pg18Variable, pgtest.Options{Settings: map[string]string{"shared_buffers": "128MB"}})}
	s.admin = s.open(b, "postgres")
	b.Cleanup(func() { require.NoError(b, s.admin.Close()) })
	mustExec(b, s.admin, "create database wide")
	wide := s.open(b, "wide")
	mustExec(b, wide, wideSchema())
	require.NoError(b, wide.Close())
	mustExec(b, s.admin, "create database kept template wide")
	return s
}

func (s *postgresSuite) open(b *testing.B, database string) *sql.DB {
	cfg, err := pgx.ParseConfig(s.server.DSN())
	require.NoError(b, err)
	cfg.Database = database
	return stdlib.OpenDB(*cfg)
}

func mustExec(b *testing.B, db *sql.DB, statement string) {
	_, err := db.Exec(statement)
	require.NoError(b, err)
}

// withTemplate returns the processor time of a test with the cheaper of PostgreSQL's two ways to copy a database.
func (s *postgresSuite) withTemplate(b *testing.B, statements []string) time.Duration {
	const tests = 10 // about a second
	cost := func(strategy string) time.Duration {
		return s.meanCPUTime(b, tests, func() {
			mustExec(b, s.admin, "create database copy template wide strategy "+strategy)
			db := s.open(b, "copy")
			execAll(b, db, statements)
			require.NoError(b, db.Close())
			mustExec(b, s.admin, "drop database copy with (force)") // the session may still be ending
		})
	}
	return min(cost("wal_log"), cost("file_copy"))
}

// withKeptDatabase returns the processor time of a test that cleans up after itself.
func (s *postgresSuite) withKeptDatabase(b *testing.B, statements []string) time.Duration {
	const tests = 200 // about a second
	var cleanup string
	for i := range len(statements) / statementsPerTable {
		cleanup += fmt.Sprintf("delete from t%[1]d; select setval('t%[1]d_id_seq', 1, false);", i)
	}
	db := s.open(b, "kept")
	defer db.Close()
	return s.meanCPUTime(b, tests, func() {
		execAll(b, db, statements)
		mustExec(b, db, cleanup)
	})
}

// meanCPUTime returns what one run of test costs this process and the server.
func (s *postgresSuite) meanCPUTime(b *testing.B, runs int, test func()) time.Duration {
	used := func() time.Duration {
		server, err := s.server.CPUTime()
		require.NoError(b, err)
		return server + longtest.CPUTime()
	}
	test() // fills the server's buffers
	began := used()
	for range runs {
		test()
	}
	return (used() - began) / time.Duration(runs)
}
