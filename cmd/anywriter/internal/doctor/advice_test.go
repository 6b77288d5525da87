package doctor

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

const patient = "&acquire_timeout=60s&dial_timeout=60s&max_conns_per_node=4"

func execOn(t *testing.T, s *pgtest.Server, sql string) {
	t.Helper()
	conn, err := pgconn.Connect(t.Context(), s.DSN())
	require.NoError(t, err)
	defer conn.Close(t.Context())
	require.NoError(t, conn.Exec(t.Context(), sql).Close())
}

// diagnoseServers examines real servers in virtual time. So the wait for their lag takes no real time.
func diagnoseServers(t *testing.T, dsns ...string) (text string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { text = diagnose(t, nil, dsns...) })
	return text
}

func TestNoRebuildIsAdvisedWithLogicalReplication(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	old := pgtest.Start(t, pgtest.Options{})
	promoted := old.Standby(t)
	require.NoError(t, promoted.Promote())
	require.Regexp(t, "back it up.*pg_rewind", diagnoseServers(t, old.DSN()+patient, promoted.DSN()))

	execOn(t, promoted, "create subscription s connection 'host=/nowhere' publication p with (connect = false)")
	text := diagnoseServers(t, old.DSN()+patient, promoted.DSN())
	require.NotContains(t, text, "pg_rewind")
	require.NotContains(t, text, "make them its standbys")
}

// A standby on a higher timeline may have been promoted by mistake. The listed primary is then the only one.
func TestStrayStandbyIsSuspectedBeforeTheOnlyPrimary(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := pgtest.Start(t, pgtest.Options{})
	promoted := primary.Standby(t)
	require.NoError(t, promoted.Promote())
	stray := promoted.Standby(t)
	require.NoError(t, promoted.Stop())
	text := strings.Join(strings.Fields(diagnoseServers(t, primary.DSN()+patient, stray.DSN())), " ")
	require.Contains(t, text, "keep this server, and rebuild that standby")
	require.NotContains(t, text, "stop any old primary")
	require.NotContains(t, text, "pg_rewind")
}

func TestNoRemovalIsAdvisedForOtherIdentifiers(t *testing.T) {
	f, _ := explain(new(cluster.IdentityError))
	require.NotContains(t, f.Remedy, "Remove")
	require.Contains(t, f.Remedy, "Citus")
}

// The coordinators of a product without a profile have different identifiers, and are one database.
func TestOtherIdentifiersProveNoSeparateData(t *testing.T) {
	f, _ := explain(new(cluster.IdentityError))
	require.NotContains(t, f.What, "never")
	require.Contains(t, f.What, "can't tell")
	require.Contains(t, f.Remedy, "engine=synchronous")
}

func TestMaxWritersIsBlamedOnlyIfSet(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	citus := drivertest.Listed(drivertest.StartCitus(t, 3))
	servers, _ := drivertest.Servers(t, 2)
	plain := drivertest.Listed(servers, "writer_order=listed") // otherwise the servers' ports decide whether the writes wait
	for dsn, want := range map[string]string{
		citus:                    "in reserve: it isn't the coordinator",
		citus + "&max_writers=2": "in reserve: it isn't among the first max_writers",
		plain + "&engine=mesh":   "in reserve: all writes go to one other node",
	} {
		text := diagnoseServers(t, dsn+patient)
		assert.Contains(t, text, want)
		assert.Equal(t, strings.Contains(dsn, "max_writers"), strings.Contains(text, "max_writers"), text)
	}
}

func TestExposedPasswordFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "passwords")
	require.NoError(t, os.WriteFile(file, []byte("*:*:*:*:secret\n"), 0o600))
	require.NoError(t, os.Chmod(file, 0o644))
	t.Setenv("PGPASSWORD", "")
	t.Setenv("PGPASSFILE", file)
	synctest.Test(t, func(t *testing.T) {
		require.Regexp(t, "warning .*other users .* password file .*0600", diagnose(t, failing(syscall.ECONNREFUSED), "host=n1"))
	})
}
