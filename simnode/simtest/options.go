package simtest

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"reflect"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/simnode"
)

// The environment variables that give the defaults of FailFirstAttempts and OnPostgres.
const (
	failFirstVariable = "ANYWRITER_FAIL_FIRST_ATTEMPTS"
	postgresVariable  = "ANYWRITER_POSTGRES"
)

// Option changes what New starts.
type Option func(*settings)

type settings struct {
	cluster   simnode.Config
	driver    []func(*driver.Config)
	failFirst failScope
	// postgres is the DSN of the server, or "" for the simulated storage.
	postgres string
	// postgresByOption is set if postgres comes from OnPostgres and not from the environment.
	postgresByOption bool
	// dsql is set by OnDSQL, whichever option comes last.
	dsql bool
	// version is set by ServerVersion, whichever option comes last.
	version int
	// database is set by Database, whichever option comes last.
	database string
}

// failScope says which transactions fail at their first attempt.
type failScope uint8

const (
	failNone     failScope = iota
	failSnapshot           // REPEATABLE READ and SERIALIZABLE
	failAll
)

// Cluster sets the cluster's configuration, for example the number of nodes or the seed. New sets
// Image, and inside testing/synctest InMemory. For a server use [OnPostgres], not the field Postgres.
func Cluster(cfg simnode.Config) Option { return func(s *settings) { s.cluster = cfg } }

// Driver lets change edit the configuration with which DB.SQL opens the driver.
func Driver(change func(*driver.Config)) Option {
	return func(s *settings) { s.driver = append(s.driver, change) }
}

// FailFirstAttempts makes the first attempt of every transaction fail at its COMMIT with SQLSTATE 40001,
// and lets the retry pass. That shows closures which aren't safe to run twice, and code that doesn't
// retry. Read-only transactions fail too. Autocommit statements and the schema's build don't.
//
// The default is off, or the value of the environment variable ANYWRITER_FAIL_FIRST_ATTEMPTS, such as 1.
//
// A client doesn't tell the server that a transaction is a retry, so the cluster infers it. On a
// connection of [DB.SQL], [DB.Pool] or [DB.Dial], a retry is the next transaction of the same goroutine,
// or a similar transaction of a new goroutine if the first goroutine has ended. A retry that moves to
// another long-lived goroutine fails once more.
//
// On a socket, a retry is the next transaction whose first statement is the same except for its values.
// A retry that begins with another statement fails once more. Concurrent calls of one closure may be
// taken for each other: one is spared, and another may fail twice if their first statements have equal
// values.
func FailFirstAttempts(on bool) Option {
	scope := failNone
	if on {
		scope = failAll
	}
	return func(s *settings) { s.failFirst = scope }
}

// FailFirstSnapshotAttempts is [FailFirstAttempts] for REPEATABLE READ and SERIALIZABLE transactions
// only. Use it for a program that runs on one server, where READ COMMITTED needs no retry loop.
// ANYWRITER_FAIL_FIRST_ATTEMPTS=snapshot makes it the default.
//
// With [OnPostgres] the level is inferred from the client's statements and connection parameters. A
// default that is configured on the server isn't seen.
func FailFirstSnapshotAttempts() Option { return func(s *settings) { s.failFirst = failSnapshot } }

// OnPostgres puts the nodes in front of a PostgreSQL server (13 or newer), which runs the SQL. dsn is a
// URL or a keyword/value string of a role with CREATEDB, and must lead to the server directly, not
// through a pooler. The default is the environment variable ANYWRITER_POSTGRES. An empty dsn keeps the
// test on the simulated storage, whatever the variable says.
//
// The schema is built once for the process, in a template database. Each test gets a copy, which is
// dropped when the test ends. The server drops the templates when the process ends, and the next run
// drops the copies of a process that was killed.
//
// A test may use its copy, and the databases and roles that it or its schema creates, which are dropped
// with their creator. A login to another database, and a change of another database or role, fails with
// 42501. That guards against accidents and is no sandbox. Parallel tests share the names of roles.
//
// A test inside testing/synctest needs the simulated storage, and so do some fields of simnode.Config,
// such as SingleWriter. With this option such a test fails. With the variable it runs on the simulated
// storage, and logs that.
func OnPostgres(dsn string) Option {
	return func(s *settings) { s.postgres, s.postgresByOption = strings.TrimSpace(dsn), true }
}

// OnDSQL makes the cluster stand in for Aurora DSQL, and builds the schema under its rules; see
// simnode.Config.DSQL. A URL for a socket requires TLS, and simnode.RootCertificate lets a client verify
// it. The option excludes [OnPostgres], and the test ignores ANYWRITER_POSTGRES.
func OnDSQL() Option { return func(s *settings) { s.dsql = true } }

// ServerVersion sets the major version of PostgreSQL that is simulated, 15 to 18, also for the schema's
// build. The default is 18; see simnode.Config.ServerVersion. With [OnPostgres] or ANYWRITER_POSTGRES the test runs on that
// server, whatever its version.
func ServerVersion(major int) Option { return func(s *settings) { s.version = major } }

// Database names the test's database, for a schema with a statement such as GRANT CONNECT ON DATABASE shop.
// The default is postgres. The option excludes [OnPostgres], where each test's database has another name,
// and the test ignores ANYWRITER_POSTGRES.
func Database(name string) Option { return func(s *settings) { s.database = name } }

// resolveOptions applies options to the defaults of the environment.
func resolveOptions(options []Option) (s settings, err error) {
	if s.failFirst, err = parseFailScope(os.Getenv(failFirstVariable)); err != nil {
		return s, err
	}
	s.apply(options)
	if s.cluster.Postgres != "" {
		return s, errors.New("a database for each test needs the option OnPostgres, not Config.Postgres")
	}
	return s, nil
}

// resolveExplorerOptions is resolveOptions for an Explorer, which configures its own cluster, driver and faults.
func resolveExplorerOptions(options []Option) (s settings, err error) {
	s.apply(options)
	if !reflect.DeepEqual(s.cluster, simnode.Config{DSQL: s.dsql, ServerVersion: s.version, Database: s.database}) || s.driver != nil || s.failFirst != failNone {
		return s, errors.New("the only options of an Explorer are Database, ServerVersion, OnPostgres and OnDSQL")
	}
	return s, nil
}

func (s *settings) apply(options []Option) {
	s.postgres = strings.TrimSpace(os.Getenv(postgresVariable))
	for _, option := range options {
		if option != nil {
			option(s)
		}
	}
	s.cluster.DSQL = s.cluster.DSQL || s.dsql
	s.cluster.ServerVersion = cmp.Or(s.version, s.cluster.ServerVersion)
	s.cluster.Database = cmp.Or(s.database, s.cluster.Database)
}

func parseFailScope(text string) (failScope, error) {
	if text == "snapshot" {
		return failSnapshot, nil
	}
	switch on, err := strconv.ParseBool(cmp.Or(text, "0")); {
	case err != nil:
		return failNone, fmt.Errorf("%s is %q: want 1, 0, true, false or snapshot (only REPEATABLE READ and SERIALIZABLE transactions)", failFirstVariable, text)
	case on:
		return failAll, nil
	}
	return failNone, nil
}
