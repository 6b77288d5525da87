package sql_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

func TestExplainAnalyzeWithParameters(t *testing.T) {
	sim := simbed.Start(t, simnode.Config{InMemory: true})
	cfg, err := pgx.ParseConfig("postgres://postgres@" + sim.Node(1).Addr() + "/postgres?sslmode=disable")
	require.NoError(t, err)
	cfg.DialFunc = sim.Dial
	conn, err := pgx.ConnectConfig(t.Context(), cfg)
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close(t.Context())) }()

	const query = "select from generate_series(1, $1::int) i where exists (select from generate_series(3, i))"
	var line string
	require.NoError(t, conn.QueryRow(t.Context(), "explain analyze "+query, 7).Scan(&line))
	require.Regexp(t, `\(actual time=[\d.]+ rows=5 loops=1\)$`, line)

	type step struct {
		Loops int `json:"Actual Loops"`
		Plans []step
	}
	var out []struct {
		Plan step
		Time *float64 `json:"Execution Time"`
	}
	require.NoError(t, conn.QueryRow(t.Context(), "explain (analyze, format json) "+query, 7).Scan(&out))
	require.NotNil(t, out[0].Time)
	require.Equal(t, 7, out[0].Plan.Plans[0].Plans[0].Loops, "the subquery runs for each row")
}
