package sql_test

import (
	"encoding/hex"
	"os"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
	"github.com/anywriter/anywriter/sqltest/pgdiff"
)

// pgvectorServer starts a PostgreSQL that has the simulator's version of pgvector, or skips the test.
func pgvectorServer(t *testing.T) *pgtest.Server {
	x := pgdata.ExtensionNamed(pgdata.Pgvector)
	return pgtest.Start(t, pgtest.Options{}).NeedExtension(t, x.Name, x.Version)
}

// The scripts get pgvector's results, error codes and messages. Each line of a script is one step.
func TestPgvectorScripts(t *testing.T) {
	server := pgvectorServer(t)
	datadriven.Walk(t, "testdata/pgvector", func(t *testing.T, path string) {
		script, err := os.ReadFile(path)
		require.NoError(t, err)
		var steps []pgdiff.Step
		for i, line := range strings.Split(strings.TrimSpace(string(script)), "\n") {
			steps = append(steps, pgdiff.Step{SQL: line, Line: i + 1})
		}
		want, got := outcomes(t, server, steps)
		for _, d := range pgdiff.Compare(steps, levelled(want), levelled(got), pgdiff.Options{Messages: true}) {
			t.Error(d)
		}
	})
}

// Binary parameters, valid or not, get pgvector's response.
func TestPgvectorBinaryInput(t *testing.T) {
	server, err := pgconn.Connect(t.Context(), pgvectorServer(t).DSN())
	require.NoError(t, err)
	defer func() { require.NoError(t, server.Close(t.Context())) }()
	sim := simbed.Connect(t, simbed.Start(t, simnode.Config{InMemory: true, ServerVersion: refereeVersion}), 1).PgConn()
	for _, conn := range []*pgconn.PgConn{server, sim} {
		require.NoError(t, conn.Exec(t.Context(), "create extension vector").Close())
	}
	for typ, inputs := range map[string][]string{
		"vector": {
			"0002 0000 3f800000 c0200000", "", "0001", "0000 0000", "ffff 0000", "3e81 0000", "0001 0001 3f800000",
			"0002 0000 3f800000", "0001 0000 3f800000 00", "0001 0000 7fc00000", "0001 0000 ff800000",
		},
		"vector(2)": {"0002 0000 3f800000 00000001", "0001 0000 3f800000"},
		"halfvec":   {"0005 0000 3c00 8000 0001 03ff 7bff", "0001 0000 7c00", "0001 0000 fe00", "0001 0000 3c"},
		"sparsevec": {
			"00000003 00000002 00000000 00000000 00000002 3f800000 c0200000", "00000001 00000000 00000000", "00000001",
			"00000000 00000000 00000000", "00000001 ffffffff 00000000", "00000001 00000002 00000000", "00010000 00003e81 00000000",
			"00000001 00000000 00000001", "00000001 00000001 00000000 00000000", "00000001 00000001 00000000 00000001 3f800000",
			"00000002 00000002 00000000 00000001 00000000 3f800000 3f800000", "00000002 00000002 00000000 00000001 00000001 3f800000 3f800000",
			"00000001 00000001 00000000 00000000 80000000", "00000001 00000001 00000000 00000000 7fc00000",
		},
	} {
		for _, input := range inputs {
			param, err := hex.DecodeString(strings.ReplaceAll(input, " ", ""))
			require.NoError(t, err)
			response := func(conn *pgconn.PgConn) any {
				result := conn.ExecParams(t.Context(), "select v, v from (select $1::"+typ+") t(v)", [][]byte{param}, nil, []int16{1}, []int16{0, 1}).Read()
				if result.Err != nil {
					return strings.Replace(result.Err.Error(), " in bind parameter 1", "", 1)
				}
				return []any{result.Rows, result.FieldDescriptions[0].TypeModifier}
			}
			assert.Equal(t, response(server), response(sim), "%s: %s", typ, input)
		}
	}
}

// Vectors reach the other nodes, equal vectors conflict in a unique index, and a search by an index
// of pgvector finds every row.
func TestPgvectorAcrossNodes(t *testing.T) {
	_, a, b, c := simbed.Trio(t, simnode.Config{InMemory: true})
	ctx := t.Context()
	_, err := a.Exec(ctx, `create extension vector;
		create table items (id int primary key, v vector(2) unique, h halfvec(2), s sparsevec(2));
		create index on items using hnsw (v vector_l2_ops);
		insert into items select i, array[i, 1], array[i, 0.1], array[0, i] from generate_series(1, 100) i`)
	require.NoError(t, err)

	_, err = b.Exec(ctx, "begin; insert into items values (101, '[0,0]')")
	require.NoError(t, err)
	_, err = a.Exec(ctx, "insert into items values (102, '[-0,0]')")
	require.NoError(t, err)
	_, err = b.Exec(ctx, "commit")
	require.Equal(t, "40001", simbed.CodeOf(err))

	var nearest string
	require.NoError(t, c.QueryRow(ctx, "select items::text from items order by v <-> $1 limit 1", "[7.2,0]").Scan(&nearest))
	require.Equal(t, `(7,"[7,1]","[7,0.099975586]",{2:7}/2)`, nearest)
	var found int
	require.NoError(t, c.QueryRow(ctx, "select count(*) from (select from items order by v <-> '[0,0]' limit 200) n").Scan(&found))
	require.Equal(t, 101, found, "more than hnsw.ef_search")
}
