package simnode_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// series sends commands by the extended protocol with one Sync, and returns the first error.
func series(t *testing.T, conn *pgx.Conn, commands ...string) error {
	p := conn.PgConn().StartPipeline(t.Context())
	for _, sql := range commands {
		p.SendQueryParams(sql, nil, nil, nil, nil)
	}
	require.NoError(t, p.Sync())
	return p.Close()
}

// TestPostgresSeries sends several commands at once while the node judges commits.
func TestPostgresSeries(t *testing.T) {
	sim, truth := overPostgres(t)
	simbed.Exec(t, truth, "create procedure p() language sql as 'insert into t values (0)'")
	node := sim.Node(1)
	for name, c := range map[string]struct {
		commands []string
		code     string // the SQLSTATE with which RejectCommits ends them
		status   byte   // afterwards
		wrote    int    // without a fault
	}{
		"SET and INSERT":      {[]string{"set work_mem = '1MB'", "insert into t values (0)"}, "40001", 'I', 1},
		"two INSERTs":         {[]string{"insert into t values (0)", "insert into t values (1)"}, "40001", 'I', 2},
		"BEGIN and INSERT":    {[]string{"begin", "insert into t values (0)"}, "", 'T', 0},
		"BEGIN to COMMIT":     {[]string{"begin", "insert into t values (0)", "commit", "select 1"}, "40001", 'I', 1},
		"BEGIN after failure": {[]string{"select 1/0", "begin"}, "22012", 'I', 0},
		"failure after BEGIN": {[]string{"begin", "select 1/0", "select 1"}, "22012", 'E', 0},
		"CALL":                {[]string{"call p()"}, "40001", 'I', 1},
		"SHOW":                {[]string{"select 1", "show simnode.role", "select 2"}, "", 'I', 0},
	} {
		t.Run(name, func(t *testing.T) {
			conn := connectTo(t, toNode(sim, 1))
			simbed.Exec(t, truth, "truncate t")
			undo, err := node.RejectCommits(1)
			require.NoError(t, err)
			err = series(t, conn, c.commands...)
			undo()
			require.Equal(t, c.code, simbed.CodeOf(err), "%v", err)
			require.Equal(t, string(c.status), string(conn.PgConn().TxStatus()))
			simbed.Exec(t, conn, "rollback")
			require.Zero(t, count(t, truth))

			undo, err = sim.SetLatency(simnode.AtNode(1), simnode.AtNode(2), time.Microsecond, 0)
			require.NoError(t, err)
			defer undo()
			_ = series(t, conn, c.commands...)
			require.Equal(t, string(c.status), string(conn.PgConn().TxStatus()))
			simbed.Exec(t, conn, "rollback")
			require.Equal(t, c.wrote, count(t, truth))
			if c.wrote == 0 || name == "two INSERTs" {
				return
			}
			simbed.Exec(t, truth, "truncate t")
			_, err = node.DropCommitReply(simnode.AfterCommit, 1)
			require.NoError(t, err)
			requireSilence(t, conn, series(t, conn, c.commands...))
			require.Equal(t, c.wrote, count(t, truth))
		})
	}
}

// TestPostgresRefusedEnds: a text that leaves its transaction open isn't judged, and one
// whose end is refused leaves none.
func TestPostgresRefusedEnds(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	sim, truth := overPostgres(t)
	for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeSimpleProtocol, pgx.QueryExecModeExec} {
		conn := connectTo(t, toNode(sim, 1))
		undo, err := sim.Node(1).RejectCommits(1)
		require.NoError(t, err)
		simbed.Exec(t, conn, "begin; insert into t values (1)")
		require.Equal(t, "T", string(conn.PgConn().TxStatus()))
		_, err = conn.Exec(t.Context(), "commit and chain", mode)
		require.Equal(t, "40001", simbed.CodeOf(err), "%v", err)
		require.Equal(t, "I", string(conn.PgConn().TxStatus()), "%v", mode)
		require.Zero(t, count(t, truth))
		undo()
	}
}

// TestPostgresLongTexts judges texts of several commands that are longer than any buffer.
func TestPostgresLongTexts(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	sim, truth := overPostgres(t)
	conn := connectTo(t, toNode(sim, 1))
	filler := "select '" + strings.Repeat("x", 1_100_000) + "';"
	for _, sql := range []string{
		"begin; insert into t values (0); " + filler + " commit",
		"insert into t values (0); " + filler,
		"insert into t select 0 where '" + strings.Repeat("x", 1_100_000) + "' <> ''",
	} {
		undo, err := sim.Node(1).RejectCommits(1)
		require.NoError(t, err)
		_, err = conn.Exec(t.Context(), sql)
		require.Equal(t, "40001", simbed.CodeOf(err), "%.40s", sql)
		undo()
		simbed.Exec(t, conn, "rollback")
		require.Zero(t, count(t, truth), "%.40s", sql)
	}
}

// TestStatementFaultsInBatches lets several statements of a batch fail, and cuts the
// connection after the second one.
func TestStatementFaultsInBatches(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	inBothModes(t, func(t *testing.T, sim *simnode.Sim) {
		conn, truth := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		batch := func(ids ...int) error {
			b := new(pgx.Batch)
			for _, id := range ids {
				b.Queue("insert into t values ($1)", id)
			}
			return conn.SendBatch(t.Context(), b).Close()
		}
		undo, err := sim.Node(1).Fail(simnode.Commands("insert"), "53100", 0)
		require.NoError(t, err)
		require.Equal(t, "53100", simbed.CodeOf(batch(1, 2, 3)))
		undo()
		require.NoError(t, batch(1, 2, 3))

		p := conn.PgConn().StartPipeline(t.Context()) // two Syncs on their way together
		_, err = sim.Node(1).CutAfter(simnode.Statements("insert%(5)"), 1)
		require.NoError(t, err)
		for _, sql := range []string{"insert into t values (4)", "insert into t values (5)"} {
			p.SendQueryParams(sql, nil, nil, nil, nil)
			require.NoError(t, p.Sync())
		}
		require.Error(t, p.Close())
		require.Equal(t, "5", simbed.Value(t, truth, "select count(*) from t"))
	})
}

// TestDelayedStatementOfAClientThatGaveUp doesn't run.
func TestDelayedStatementOfAClientThatGaveUp(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	inBothModes(t, func(t *testing.T, sim *simnode.Sim) {
		conn, truth := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		_, err := sim.Node(1).Delay(simnode.Commands("insert"), 2*time.Second, 0)
		require.NoError(t, err)
		brief, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		_, err = conn.Exec(brief, "insert into t values (1)")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Eventually(t, func() bool { return sim.Node(1).Status().Connections == 1 }, 10*time.Second, time.Millisecond, "the one that has made the table stays")
		longtest.Elapse(t, 2100*time.Millisecond) // longer than the delay
		require.Equal(t, "0", simbed.Value(t, truth, "select count(*) from t"))
	})
}

// TestPostgresJudgedAnswers: a fault that waits for a commit meets commits, and changes nothing else.
func TestPostgresJudgedAnswers(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	sim, _ := overPostgres(t)
	for _, c := range []struct{ before, sql, want string }{
		{"", "lock table t", "25P01"},
		{"", "do 'begin perform 1/0; end'", "22012"},
		{"", `/* a note */ SHOW "SIMNODE.ROLE"`, ""},
		{"begin", "commit and no chain", ""},
		{"", "alter system reset work_mem", "cut"},
		{"begin; insert into t values (1)", "commit and chain", "cut"},
		{"begin; insert into t values (2)", strings.Repeat(" ", 100_000) + "commit", "cut"},
	} {
		t.Run(strings.TrimSpace(c.sql), func(t *testing.T) {
			conn := connectTo(t, toNode(sim, 1))
			simbed.Exec(t, conn, c.before)
			undo, err := sim.Node(1).DropCommitReply(simnode.AfterCommit, 1)
			require.NoError(t, err)
			defer undo()
			if err = series(t, conn, c.sql); c.want == "cut" {
				requireSilence(t, conn, err)
				return
			}
			require.Equal(t, c.want, simbed.CodeOf(err))
			simbed.Exec(t, conn, "select 1")
		})
	}
}
