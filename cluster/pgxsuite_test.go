package cluster_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/internal/testonly/pgxsuite"
)

// TestPgxSuiteOfConn runs the tests of pgx's root package on an acquired Conn.
func TestPgxSuiteOfConn(t *testing.T) {
	pgxsuite.SkipUnlessRequired(t)
	program := connSuite(t, ".", "pgx.txt", "internal/faultyconn", "internal/pgmock").Build(t)
	server := pgxsuite.StartServer(t)
	pooler := server.Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "transaction"}})
	program.Check(t, server, "PGX_TEST_PGBOUNCER_CONN_STRING="+pooler.DSN())
	checkPlantedFaults(t, program, server, map[string]string{
		"Conn.Exec":      "TestExec",
		"Conn.Query":     "TestConnQueryScan",
		"Conn.QueryRow":  "TestQueryRowCoreTypes",
		"Conn.SendBatch": "TestConnSendBatch",
		"Conn.CopyFrom":  "TestConnCopyFromSmall",
		"Conn.BeginTx":   "TestTransactionSuccessfulCommit",
	})
}

// TestPgxSuiteOfTypes runs the tests of pgtype on an acquired Conn.
func TestPgxSuiteOfTypes(t *testing.T) {
	pgxsuite.SkipUnlessRequired(t)
	program := connSuite(t, "pgtype", "pgtype.txt", "internal/pgio").Build(t)
	server := pgxsuite.StartServer(t)
	program.Check(t, server)
	checkPlantedFaults(t, program, server, map[string]string{"Conn.QueryRow": "TestBoolCodec"})
}

// TestPgxSuiteOfPool runs the tests of pgx's pool through package pgxpool.
func TestPgxSuiteOfPool(t *testing.T) {
	pgxsuite.SkipUnlessRequired(t)
	program := pgxsuite.Suite{
		Folder:     "pgxpool",
		Exceptions: "testdata/pgxsuite/pgxpool.txt",
		Helpers:    []string{"internal/pgmock"},
		StandIns:   map[string]string{"pgxpool": "testdata/pgxsuite/pgxpool/pool.go"},
		Replaced:   plantFaults(t),
	}.Build(t)
	server := pgxsuite.StartServer(t)
	program.Check(t, server)
	checkPlantedFaults(t, program, server, map[string]string{
		"Cluster.Exec":      "TestPoolExec",
		"Cluster.Query":     "TestPoolQuery",
		"Cluster.QueryRow":  "TestPoolQueryRow",
		"Cluster.SendBatch": "TestPoolSendBatch",
		"Cluster.CopyFrom":  "TestPoolCopyFrom",
		"Cluster.BeginTx":   "TestConnReleaseWhenBeginFail",
		"Conn.Exec":         "TestConnExec",
	})
}

// connSuite returns a suite whose tests use the adapter in place of pgx.Conn.
func connSuite(t *testing.T, folder, exceptions string, helpers ...string) pgxsuite.Suite {
	return pgxsuite.Suite{
		Folder:     folder,
		Exceptions: "testdata/pgxsuite/" + exceptions,
		Helpers:    append(helpers, "pgxtest"),
		StandIns:   map[string]string{"adapter": "testdata/pgxsuite/adapter/conn.go"},
		Rewrite:    useAdapter,
		Replaced:   plantFaults(t),
	}
}

var (
	adaptedName = regexp.MustCompile(`\bpgx\.(Conn|Connect|ConnectConfig|SetMaxLargeObjectMessageLength)\b`)
	// pgxCallback matches the signatures that pgx's interfaces prescribe: those of tracers, rewriters and Rows.
	pgxCallback   = regexp.MustCompile(`\*pgx\.Conn, data pgx\.Trace|\) RewriteQuery\(|\) Conn\(\) \*pgx\.Conn`)
	packageClause = regexp.MustCompile(`(?m)^package \w+$`)
)

// useAdapter replaces pgx's connection by the adapter's. All lines keep their numbers.
func useAdapter(source string) string {
	var b strings.Builder
	for line := range strings.Lines(source) {
		if !pgxCallback.MatchString(line) && !strings.HasPrefix(strings.TrimSpace(line), "//") {
			line = adaptedName.ReplaceAllString(line, "adapter.$1")
		}
		b.WriteString(line)
	}
	adapted := b.String()
	if adapted != source {
		adapted = packageClause.ReplaceAllString(adapted, `$0; import "`+pgxsuite.Module+`/adapter"`)
		adapted += "\nvar _ pgx.Rows // the file may have no other use of pgx left\n"
	}
	return strings.ReplaceAll(adapted, ".PgConn().ParameterStatus(", ".ParameterStatus(")
}

// statementMethod matches the beginning of each method of Cluster and Conn that sends the caller's statements.
var statementMethod = regexp.MustCompile(`(?m)^func \(\w+ \*(Cluster|Conn)\) (Exec|Query|QueryRow|SendBatch|CopyFrom|BeginTx)\(.*\{$`)

// plantFaults returns sources of this package in which a method panics if PLANTED_FAULT names it.
func plantFaults(t *testing.T) map[string]string {
	sources := map[string]string{"plantedfault.go": `package cluster
		import "os"
		var faultyMethod = os.Getenv("PLANTED_FAULT")`}
	files, err := filepath.Glob("*.go")
	require.NoError(t, err)
	for _, file := range files {
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		if statementMethod.Match(source) {
			sources[file] = statementMethod.ReplaceAllString(string(source), `$0 if faultyMethod == "$1.$2" { panic("planted fault in $1.$2") }`)
		}
	}
	return sources
}

// checkPlantedFaults shows that pgx's tests call this package: a fault in each method must reach its test.
func checkPlantedFaults(t *testing.T, program *pgxsuite.Program, server *pgtest.Server, testOfMethod map[string]string) {
	t.Helper()
	for method, test := range testOfMethod {
		assert.Contains(t, program.Output(t, server, test, "PLANTED_FAULT="+method), "panic: planted fault in "+method, test)
	}
}
