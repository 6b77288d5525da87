package driver_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/anywriter/anywriter/internal/testonly/pgxsuite"
)

// TestPgxSuite runs pgx's own tests of its database/sql package through this driver, with
// session_reset=off, on PostgreSQL.
func TestPgxSuite(t *testing.T) {
	pgxsuite.SkipUnlessRequired(t)
	suite := pgxsuite.Suite{
		Folder:     "stdlib",
		Files:      []string{"sql_test.go", "sql_go1.27_test.go"},
		Exceptions: "testdata/pgxsuite/exceptions.txt",
		Helpers:    []string{"internal/pgmock"},
		StandIns:   map[string]string{"stdlib": "testdata/pgxsuite/stdlib.go"},
		Rewrite:    openThisDriver,
	}
	server := pgxsuite.StartServer(t)
	// Some tests make a temporary table in one checkout and use it in the next. Only with
	// one processor is the server connection certain to be the same.
	suite.Build(t).Check(t, server, "GOMAXPROCS=1", "ANYWRITER_TEST_DSN="+server.DSN()+"&session_reset=off")
}

// openThisDriver changes the registered name and the data source name in pgx's tests. It also changes
// Raw's type assertion, which can't work for the type of another package.
func openThisDriver(source string) string {
	source = strings.ReplaceAll(source, `driverConn.(*stdlib.Conn)`, `driverConn.(interface{ Conn() *pgx.Conn })`)
	source = regexp.MustCompile(`sql\.Open\(([^,]+), os\.Getenv\("PGX_TEST_DATABASE"\)\)`).
		ReplaceAllString(source, `sql.Open($1, os.Getenv("ANYWRITER_TEST_DSN"))`)
	return regexp.MustCompile(`"pgx(/v5)?"`).ReplaceAllString(source, `"anywriter"`)
}
