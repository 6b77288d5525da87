package simnode_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

var (
	pipelineSeed   = flag.Uint64("pipeline.seed", 1, "the seed of TestSeamIsTheSameInBothModes")
	pipelineTrials = flag.Int("pipeline.trials", 60, "how many pipelines it sends")
)

// TestSeamIsTheSameInBothModes sends random pipelines. The simulated storage and PostgreSQL give the
// same answers, calls and rows.
func TestSeamIsTheSameInBothModes(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Logf("replay: go test ./simnode -run %s -pipeline.seed %d -pipeline.trials %d", t.Name(), *pipelineSeed, *pipelineTrials)
	var beds []*seamBed
	for _, cfg := range []simnode.Config{{}, {Postgres: pgtest.Start(t, pgtest.Options{}).DSN()}} {
		sim := simbed.Start(t, cfg)
		b := &seamBed{ctx: t.Context(), sim: sim, truth: simbed.Connect(t, sim, 2)}
		simbed.Exec(t, b.truth, "create table t (id int primary key)")
		beds = append(beds, b)
	}
	random := rand.New(rand.NewPCG(*pipelineSeed, 0))
	for trial := range *pipelineTrials {
		messages, script := randomPipeline(random)
		t.Run(fmt.Sprint(trial), func(t *testing.T) {
			var seen [2][]string
			for i, b := range beds {
				b.t = t
				seen[i] = b.play(messages, trial%3)
			}
			require.Equal(t, seen[0], seen[1], "%q", script)
		})
	}
}

// randomPipeline gives messages that end with a Sync, and a description of them.
func randomPipeline(random *rand.Rand) (messages []pgproto3.FrontendMessage, script []string) {
	texts := []string{
		"begin", "begin", "commit", "commit", "rollback", "insert into t values (1)", "insert into t values (2)", "insert into t values (3)",
		"select * from t", "select * from nowhere", "select 'struck'", "copy t to stdout", "",
	}
	add := func(what string, more ...pgproto3.FrontendMessage) {
		messages, script = append(messages, more...), append(script, what)
	}
	for range 1 + random.IntN(4) {
		for range random.IntN(5) {
			sql := texts[random.IntN(len(texts))]
			add(sql, &pgproto3.Parse{Query: sql}, &pgproto3.Bind{}, &pgproto3.Describe{ObjectType: 'P'}, &pgproto3.Execute{})
			if random.IntN(4) == 0 {
				add("Flush", &pgproto3.Flush{})
			}
		}
		add("Sync", &pgproto3.Sync{})
		for range random.IntN(3) {
			sql := texts[random.IntN(len(texts))]
			add("Query "+sql, &pgproto3.Query{String: sql})
		}
	}
	return messages, script
}

// play sends messages at once, and gives the calls, the answers and the number of rows. At level 0
// the set observes, at 1 it also fails statements, and at 2 it has every call.
func (b *seamBed) play(messages []pgproto3.FrontendMessage, level int) []string {
	simbed.Exec(b.t, b.truth, "delete from t")
	raw, err := b.connect().PgConn().Hijack()
	require.NoError(b.t, err)
	defer raw.Conn.Close()
	require.NoError(b.t, raw.Conn.SetDeadline(time.Now().Add(20*time.Second)))
	log := b.watch(raw.PID, level == 2)
	if level > 0 {
		b.strike("struck", hook.Action{Code: "53100"})
	}
	turns := 0
	for _, m := range messages {
		switch raw.Frontend.Send(m); m.(type) {
		case *pgproto3.Sync, *pgproto3.Query:
			turns++
		}
	}
	require.NoError(b.t, raw.Frontend.Flush())
	answers := ""
	for turns > 0 {
		m, err := raw.Frontend.Receive()
		require.NoError(b.t, err, answers)
		switch m := m.(type) {
		case *pgproto3.NoticeResponse: // relay's own BEGIN changes which warnings the server gives
		case *pgproto3.ReadyForQuery:
			answers, turns = answers+"Z"+string(m.TxStatus)+" ", turns-1
		default:
			encoded, _ := m.Encode(nil)
			answers += string(encoded[:1])
		}
	}
	_ = raw.Conn.Close()
	b.await(log.closed)
	return append(log.take("arrive", "before", "after", "commits", "committed", "close"), answers, fmt.Sprint(count(b.t, b.truth)))
}
