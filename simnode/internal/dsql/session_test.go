package dsql_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

func TestEachSessionHasAnID(t *testing.T) {
	const query = "select sys.current_session_id()"
	sim := simbed.Start(t, simnode.Config{Nodes: 2, DSQL: true})
	conn := simbed.Connect(t, sim, 1)
	id := simbed.Value(t, conn, query)
	require.Regexp(t, "^[a-z2-7]{26}$", id)
	require.Equal(t, id, simbed.Value(t, conn, query))
	require.NotEqual(t, id, simbed.Value(t, simbed.Connect(t, sim, 1), query))
	require.NotEqual(t, id, simbed.Value(t, simbed.Connect(t, sim, 2), query))
}

func TestLoginIgnoresTheCertificateFileOfTheURL(t *testing.T) {
	cfg := shop(t).Config()
	cfg.RuntimeParams["sslrootcert"] = "ca.pem" // as postgres.js 3 sends it
	conn, err := pgx.ConnectConfig(t.Context(), cfg)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	simbed.Fails(t, conn, "0A000", "set sslrootcert = 'ca.pem'")
}

func TestNoErrorRecommendsAPostgreSQLServer(t *testing.T) {
	plain, dsql := simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1}), 1), shop(t)
	for _, sql := range []string{"set client_encoding = latin1", "select xmlelement(name a)"} {
		require.Contains(t, simbed.Fails(t, plain, "0A000", sql).Message, "--postgres")
		require.Regexp(t, "not supported by the simulated cluster$", simbed.Fails(t, dsql, "0A000", sql).Message)
	}
}
