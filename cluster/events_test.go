package cluster_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/simnode"
)

type attemptMark struct{}

func TestAttempted(t *testing.T) {
	const write = "update ledger set n = 1"
	inLedger(t, "", func(t *testing.T, l *native) {
		var lines []string // the listener runs in this goroutine
		var last cluster.AttemptEvent
		stop := l.c.Listen(cluster.EventListener{Attempted: func(ctx context.Context, a cluster.AttemptEvent) {
			word, _, _ := strings.Cut(a.SQL, " ")
			line := fmt.Sprintf("%s%s %d %v", a.Command, word, a.Number, a.Outcome)
			if ctx.Value(attemptMark{}) == nil {
				line += " without its context"
			}
			lines, last = append(lines, line), a
		}})
		ctx, node, s := context.WithValue(l.at(1), attemptMark{}, true), l.sim.Node(1), l.c.NewSession()
		saw := func(want ...string) {
			t.Helper()
			s.Release()
			require.Equal(t, want, lines)
			lines = nil
		}
		must := func(_ any, err error) { t.Helper(); require.NoError(t, err) }

		must(node.RejectCommits(1))
		must(s.Exec(ctx, write, nil))
		saw("update 1 DefinitelyAborted", "update 2 Committed")
		require.Equal(t, node.Addr(), last.Node)

		began := time.Now()
		rows, err := s.Query(ctx, "select n from ledger", nil)
		require.NoError(t, err)
		time.Sleep(time.Second)
		require.NoError(t, rows.Close())
		saw("select 1 Committed")
		require.True(t, began.Equal(last.Start))
		require.Equal(t, time.Since(began), last.Duration)

		for want, end := range map[string]func() error{
			"COMMIT 1 Committed": func() error { return s.Commit(ctx) }, "ROLLBACK 1 DefinitelyAborted": s.Rollback,
		} {
			require.NoError(t, s.Begin(ctx, cluster.TxOptions{}))
			must(s.Exec(ctx, write, nil))
			require.NoError(t, s.Ping(ctx))
			require.NoError(t, end())
			saw("update 1 Unknown", "PING 1 Unknown", want)
		}

		require.NoError(t, s.Begin(ctx, cluster.TxOptions{}))
		must(s.Exec(cluster.WithCommit(ctx), write, nil))
		require.NoError(t, s.Commit(ctx))
		saw("update 1 Committed")

		require.NoError(t, s.Ping(ctx))
		require.NoError(t, s.Prepare(ctx, "select 17"))
		require.Error(t, s.Prepare(ctx, "select nothing"))
		saw("PING 1 Unknown", "PREPAREselect 1 Unknown", "PREPAREselect 1 DefinitelyAborted")

		var batch pgx.Batch
		batch.Queue("select 1")
		batch.Queue(write)
		require.NoError(t, l.c.SendBatch(ctx, &batch).Close())
		require.Equal(t, 2, last.Batch)
		must(l.c.CopyFrom(ctx, pgx.Identifier{"ledger"}, []string{"id"}, pgx.CopyFromRows([][]any{{2}})))
		require.NoError(t, l.c.QueryRow(ctx, "select 1").Scan(new(int)))
		saw("update 1 Committed", "copy 1 Committed", "select 1 Committed")

		must(node.DropCommitReply(simnode.AfterCommit, 1))
		_, err = s.Exec(ctx, write, nil)
		saw("update 1 CommitSent")
		require.ErrorIs(t, err, last.Err)

		_, err = s.Exec(cluster.WithNode(ctx, "absent:1"), write, nil)
		require.Error(t, err)
		saw("update 1 NotSent")
		require.Empty(t, last.Node)

		stop()
		must(s.Exec(t.Context(), write, nil))
		saw()
	})
}

func TestStatsSayWhereWorkGoes(t *testing.T) {
	inLedger(t, "&zones=a,b,c&zone=a&read_from=prefer_replicas", func(t *testing.T, l *native) {
		l.sim.Node(2).SetReadOnly()
		l.sim.Node(3).Kill()
		time.Sleep(5 * time.Second)
		synctest.Wait()
		var got []string
		for _, n := range l.c.Stats().Nodes {
			got = append(got, fmt.Sprintf("%s writes=%t reads=%t err=%t", n.Zone, n.GetsWrites, n.GetsReads, n.Err != nil))
			require.True(t, strings.HasPrefix(n.Version, "15"), n.Version)
		}
		require.Equal(t, []string{
			"a writes=true reads=false err=false", "b writes=false reads=true err=false", "c writes=false reads=false err=true",
		}, got)

		before := l.c.Stats().Nodes[0].Latency
		exec(l.at(1), t, l.c, "select pg_sleep(0.1)")
		after := l.c.Stats().Nodes[0].Latency
		require.Equal(t, 131072*time.Microsecond, after.Bound(11))
		require.Equal(t, before.Counts[11]+1, after.Counts[11])
		require.InEpsilon(t, 0.1, (after.Sum - before.Sum).Seconds(), 0.125)
	})
}
