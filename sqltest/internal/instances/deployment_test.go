package instances

import (
	"cmp"
	"database/sql"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

func TestMain(m *testing.M) {
	if job := os.Getenv(jobVariable); job != "" {
		os.Exit(runProcess(job))
	}
	goleak.VerifyTestMain(m)
}

// deployment is a group of real servers that all take writes. They have the role app.
type deployment interface {
	// members returns the servers in the default order of the writers.
	members() []*server
	// advisedKey is the key that docs/guides/deploying.md advises for the product.
	advisedKey() string
	// newWorkload prepares the rows of a service.
	newWorkload(t testing.TB) workload
	// awaitReplication waits until every member has all that was committed before the call.
	awaitReplication(t testing.TB)
	// denyLogins makes one server refuse new sessions of app.
	denyLogins(t testing.TB, s *server) (allow func())
	// startSpare starts a server that is no member yet.
	startSpare(t testing.TB) *server
	// join makes the spare server a member, with a copy of the data of source.
	join(t testing.TB, spare, source *server)
}

// onBoth runs a test on pglogical, and on multimaster if that is installed.
func onBoth(t *testing.T, test func(*testing.T, deployment)) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	t.Run("pglogical", func(t *testing.T) { test(t, startPglogical(t)) })
	t.Run("multimaster", func(t *testing.T) { test(t, startMultimaster(t)) })
}

// server is a server with a superuser's access that bypasses the driver.
type server struct {
	*pgtest.Server
	admin *sql.DB
	// identity decides the server's place in the default order.
	identity string
}

func newServer(t testing.TB, started *pgtest.Server) *server {
	s := openServer(t, started)
	s.readIdentity(t)
	s.authenticateBy(t, "md5")
	return s
}

// openServer changes nothing on the server.
func openServer(t testing.TB, started *pgtest.Server) *server {
	admin, err := sql.Open("pgx", started.DSN()+"&statement_timeout=120000&default_transaction_read_only=off")
	require.NoError(t, err)
	admin.SetMaxIdleConns(0) // no session outlives a restart
	s := &server{Server: started, admin: admin}
	t.Cleanup(func() {
		assert.NoError(t, admin.Close())
		if t.Failed() {
			lines := regexp.MustCompile(`.*\] ERROR:.*\n`).FindAllString(s.Log(), 5)
			t.Logf("first errors of %s:\n%s", s.Addr(), strings.Join(lines, ""))
		}
	})
	return s
}

func (s *server) readIdentity(t testing.TB) {
	s.identity = value[string](t, s, "select system_identifier || '/' || inet_server_port() from pg_control_system()")
}

func byIdentity(servers []*server) []*server {
	return slices.SortedFunc(slices.Values(servers), func(a, b *server) int { return cmp.Compare(a.identity, b.identity) })
}

func byUptime(t testing.TB, servers []*server) []*server {
	started := func(s *server) time.Time { return value[time.Time](t, s, "select pg_postmaster_start_time()") }
	return slices.SortedFunc(slices.Values(servers), func(a, b *server) int { return started(a).Compare(started(b)) })
}

func without(servers []*server, s *server) []*server {
	return slices.DeleteFunc(slices.Clone(servers), func(other *server) bool { return other == s })
}

// authenticateBy sets the method of pg_hba.conf for app. Other roles are trusted.
func (s *server) authenticateBy(t testing.TB, method string) {
	hba := "host all app 127.0.0.1/32 " + method + "\nhost all all 127.0.0.1/32 trust\nlocal all all trust\nlocal replication all trust\n"
	require.NoError(t, os.WriteFile(value[string](t, s, "show hba_file"), []byte(hba), 0o600))
	s.reload(t)
}

// reload returns when the server has read its configuration again.
func (s *server) reload(t testing.TB) {
	before := value[time.Time](t, s, "select pg_conf_load_time()")
	s.exec(t, "select pg_reload_conf()")
	s.await(t, "select pg_conf_load_time() > $1", before)
}

func (s *server) conninfo() string {
	return fmt.Sprintf("host=127.0.0.1 port=%d dbname=postgres user=postgres sslmode=disable", s.Port())
}

func (s *server) exec(t testing.TB, statement string, args ...any) {
	t.Helper()
	_, err := s.admin.Exec(statement, args...)
	require.NoError(t, err, statement)
}

// await waits until a query returns true.
func (s *server) await(t testing.TB, query string, args ...any) {
	t.Helper()
	eventually(t, func(t *assert.CollectT) { assert.True(t, value[bool](t, s, query, args...), query) })
}

func value[T any](t require.TestingT, s *server, query string, args ...any) (v T) {
	require.NoError(t, s.admin.QueryRow(query, args...).Scan(&v), query)
	return v
}

// hangTimeout ends a wait that would never end.
const hangTimeout = 2 * time.Minute

func eventually(t testing.TB, condition func(*assert.CollectT)) {
	t.Helper()
	require.EventuallyWithT(t, condition, hangTimeout, 100*time.Millisecond)
}
