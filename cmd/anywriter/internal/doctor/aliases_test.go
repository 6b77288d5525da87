package doctor

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

func TestTwoAddressesOfOneServer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const patient = "&acquire_timeout=60s&dial_timeout=60s&probe_interval=30s"
	server := pgtest.Start(t, pgtest.Options{})
	byName := strings.Replace(server.DSN(), "127.0.0.1", "localhost", 1)
	require.Contains(t, diagnose(t, nil, server.DSN()+patient, byName), "List each server once")

	for name, second := range map[string]*pgtest.Server{"streaming": server.Standby(t), "native": pgtest.Start(t, pgtest.Options{})} {
		t.Run(name, func(t *testing.T) {
			// The log must show only the driver's errors. Pgpool-II's own DISCARD ALL fails if a client
			// leaves in the middle of a statement, as a probe may when doctor closes its pool.
			opts := pgtest.PgpoolOptions{Native: name == "native", Settings: map[string]string{"reset_query_list": ""}}
			a, b := pgtest.StartPgpool(t, opts, server, second), pgtest.StartPgpool(t, opts, server, second)
			diagnosis := diagnose(t, nil, a.DSN()+patient, b.DSN())
			require.NotContains(t, diagnosis, "List each server once")
			require.Contains(t, diagnosis, "through a proxy")
			require.NotContains(t, diagnosis, "The driver warns")
		})
	}
	require.NotContains(t, server.Log(), "ERROR")
}
