package pgxsuite

import (
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// maxConnections leaves room for the pools that run in parallel, and for those that a test doesn't close.
const maxConnections = 200

// createCommand matches the lines of pgx's setup script that its tests need. The others are for psql.
var createCommand = regexp.MustCompile(`(?m)^create .*;$`)

// StartServer starts a server with the extensions, types and roles that pgx's tests expect.
func StartServer(t *testing.T) *pgtest.Server {
	t.Helper()
	server := pgtest.Start(t, pgtest.Options{MaxConnections: maxConnections})
	script := readFile(t, filepath.Join(moduleRoot(t, Module), "testsetup", "postgresql_setup.sql"))
	conn, err := pgconn.Connect(t.Context(), server.DSN())
	require.NoError(t, err)
	defer conn.Close(t.Context())
	require.NoError(t, conn.Exec(t.Context(), strings.Join(createCommand.FindAllString(script, -1), "\n")).Close())
	return server
}

// environment returns the variables with which the tests find the server and no other. A connection
// string without an address leads to it too.
func environment(t *testing.T, server *pgtest.Server) []string {
	inherited := slices.DeleteFunc(os.Environ(), func(variable string) bool {
		return strings.HasPrefix(variable, "PG") || strings.HasPrefix(variable, "DATABASE_URL=")
	})
	host, port, err := net.SplitHostPort(server.Addr())
	require.NoError(t, err)
	return append(inherited, "PGHOST="+host, "PGPORT="+port, "PGX_TEST_DATABASE="+server.DSN())
}
