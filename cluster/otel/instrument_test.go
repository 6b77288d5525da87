package otel

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/codes"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

// fixture is an instrumented DB on a simulated cluster with a table t.
type fixture struct {
	sim     *simnode.Sim
	node    *simnode.Node // the first
	db      *sql.DB
	cluster *cluster.Cluster
	tracer  trace.Tracer
	spans   *tracetest.SpanRecorder
	metrics *sdkmetric.ManualReader
	stop    func() error
}

func instrumented(t *testing.T, text Text, test func(*testing.T, *fixture)) {
	instrumentedOn(t, simnode.Config{Nodes: 1}, "&max_conns_per_node=1", text, test)
}

func instrumentedOn(t *testing.T, nodes simnode.Config, params string, text Text, test func(*testing.T, *fixture)) {
	nodes.InMemory = true
	synctest.Test(t, func(t *testing.T) {
		sim, err := simnode.Start(t.Context(), nodes)
		require.NoError(t, err)
		defer sim.Close()
		config, err := driver.ParseConfig(sim.DSN() + params)
		require.NoError(t, err)
		config.DialFunc = sim.Dial
		f := &fixture{
			sim: sim, node: sim.Node(1), db: sql.OpenDB(driver.NewConnector(config)),
			spans: tracetest.NewSpanRecorder(), metrics: sdkmetric.NewManualReader(),
		}
		defer f.db.Close()
		_, err = f.db.Exec("create table t (a text, b text)")
		require.NoError(t, err)
		f.cluster, err = driver.FromDB(f.db)
		require.NoError(t, err)
		traces := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(f.spans))
		f.tracer = traces.Tracer("test")
		f.stop, err = Instrument(f.cluster, Config{
			TracerProvider: traces, MeterProvider: sdkmetric.NewMeterProvider(sdkmetric.WithReader(f.metrics)), Text: text,
		})
		require.NoError(t, err)
		test(t, f)
	})
}

func attributesOf(span sdktrace.ReadOnlySpan) map[string]string {
	out := map[string]string{}
	for _, a := range span.Attributes() {
		out[string(a.Key)] = fmt.Sprint(a.Value.AsInterface())
	}
	return out
}

// calls returns the spans of the calls.
func (f *fixture) calls() []sdktrace.ReadOnlySpan {
	return slices.DeleteFunc(f.spans.Ended(), func(s sdktrace.ReadOnlySpan) bool { return s.SpanKind() != trace.SpanKindClient })
}

// lines returns name, outcome and error of each call, and number, outcome and error of
// the attempts below it.
func (f *fixture) lines() (out []string) {
	describe := func(name string, span sdktrace.ReadOnlySpan) string {
		a := attributesOf(span)
		return strings.TrimSpace(fmt.Sprintln(name, a["anywriter.outcome"], a["error.type"]))
	}
	for _, call := range f.calls() {
		line := describe(call.Name(), call)
		for _, span := range f.spans.Ended() {
			if span.Parent().Equal(call.SpanContext()) {
				line += ", " + describe(attributesOf(span)["anywriter.attempt"], span)
			}
		}
		out = append(out, line)
	}
	return out
}

// sums returns the sum over all series of each metric.
func (f *fixture) sums(t *testing.T) map[string]float64 {
	var data metricdata.ResourceMetrics
	require.NoError(t, f.metrics.Collect(t.Context(), &data))
	out := map[string]float64{}
	for _, m := range data.ScopeMetrics[0].Metrics {
		switch d := m.Data.(type) {
		case metricdata.Sum[int64]:
			for _, p := range d.DataPoints {
				out[m.Name] += float64(p.Value)
			}
		case metricdata.Gauge[float64]:
			for _, p := range d.DataPoints {
				out[m.Name] += p.Value
			}
		case metricdata.Histogram[float64]:
			for _, p := range d.DataPoints {
				out[m.Name] += p.Sum
			}
		}
	}
	return out
}

func TestSpanPerCallWithItsAttempts(t *testing.T) {
	instrumented(t, TextSanitized, func(t *testing.T, f *fixture) {
		const insert = "insert into t values ('secret', $1)"
		must := func(_ any, err error) { t.Helper(); require.NoError(t, err) }
		ctx, parent := f.tracer.Start(t.Context(), "request")
		must(f.node.RejectCommits(1))
		must(f.db.ExecContext(ctx, insert, "secret"))
		for _, end := range []func(*sql.Tx) error{(*sql.Tx).Commit, (*sql.Tx).Rollback} {
			tx, err := f.db.BeginTx(ctx, nil)
			require.NoError(t, err)
			must(tx.ExecContext(ctx, "delete from t"))
			require.NoError(t, end(tx))
		}
		must(f.node.DropCommitReply(simnode.AfterCommit, 1))
		_, err := f.db.ExecContext(ctx, insert, "secret")
		require.Error(t, err)
		f.node.Kill()
		time.Sleep(5 * time.Second)
		require.Error(t, f.db.PingContext(ctx))

		require.Equal(t, []string{
			"INSERT t Committed, 1 DefinitelyAborted 40001, 2 Committed",
			"DELETE t, 1", "COMMIT Committed, 1 Committed", "DELETE t, 1", "ROLLBACK DefinitelyAborted, 1 DefinitelyAborted",
			"INSERT t CommitSent connection, 1 CommitSent connection", "PING NotSent no_node, 1 NotSent no_node",
		}, f.lines())
		for _, span := range f.calls() {
			require.Equal(t, parent.SpanContext(), span.Parent())
		}
		for _, span := range f.spans.Ended() {
			require.Equal(t, attributesOf(span)["error.type"] != "", span.Status().Code == codes.Error)
		}
		host, port, _ := net.SplitHostPort(f.node.Addr())
		require.Equal(t, map[string]string{
			"db.system.name": "postgresql", "db.namespace": "postgres",
			"db.query.summary": "INSERT t", "db.query.text": "insert into t values (?, $1)", "server.address": host, "server.port": port,
			"anywriter.cluster": "default", "anywriter.node": f.node.Addr(), "anywriter.attempts": "2", "anywriter.outcome": "Committed",
		}, attributesOf(f.calls()[0]))
		require.Equal(t, map[string]string{
			"db.response.status_code": "40001", "error.type": "40001", "server.address": host, "server.port": port,
			"anywriter.cluster": "default", "anywriter.node": f.node.Addr(), "anywriter.attempt": "1",
			"anywriter.outcome": "DefinitelyAborted",
		}, attributesOf(f.spans.Ended()[0]))
	})
}

// The conventions advise against an operation's name that is taken from the query's text.
func TestDurationHasTheSummary(t *testing.T) {
	for text, summary := range map[Text]string{TextSanitized: "DELETE t", TextNone: "DELETE"} {
		instrumented(t, text, func(t *testing.T, f *fixture) {
			tx, err := f.db.Begin()
			require.NoError(t, err)
			_, err = tx.Exec("delete from t where a = 'secret'")
			require.NoError(t, err)
			require.NoError(t, tx.Commit())
			var data metricdata.ResourceMetrics
			require.NoError(t, f.metrics.Collect(t.Context(), &data))
			i := slices.IndexFunc(data.ScopeMetrics[0].Metrics, func(m metricdata.Metrics) bool { return m.Name == "db.client.operation.duration" })
			var series, spans []string
			for _, p := range data.ScopeMetrics[0].Metrics[i].Data.(metricdata.Histogram[float64]).DataPoints {
				name, _ := p.Attributes.Value("db.operation.name")
				summary, _ := p.Attributes.Value("db.query.summary")
				series = append(series, name.AsString()+"|"+summary.AsString())
			}
			for _, span := range f.calls() {
				spans = append(spans, attributesOf(span)["db.operation.name"]+"|"+attributesOf(span)["db.query.summary"])
			}
			require.ElementsMatch(t, []string{"|" + summary, "COMMIT|"}, series)
			require.ElementsMatch(t, series, spans)
			require.Equal(t, summary, f.calls()[0].Name())
		})
	}
}

func TestGeneratedNamesAddFewSeries(t *testing.T) {
	instrumented(t, TextSanitized, func(t *testing.T, f *fixture) {
		for i := range maxMeasuredSummaries + 20 {
			_, err := f.db.Exec(fmt.Sprintf("delete from tenant%d.t", i))
			require.Error(t, err)
		}
		var data metricdata.ResourceMetrics
		require.NoError(t, f.metrics.Collect(t.Context(), &data))
		i := slices.IndexFunc(data.ScopeMetrics[0].Metrics, func(m metricdata.Metrics) bool { return m.Name == "db.client.operation.duration" })
		require.Equal(t, maxMeasuredSummaries+1, len(data.ScopeMetrics[0].Metrics[i].Data.(metricdata.Histogram[float64]).DataPoints))
		require.Equal(t, fmt.Sprintf("DELETE tenant%d.t", maxMeasuredSummaries), f.calls()[maxMeasuredSummaries].Name())
	})
}

func TestSpanOfQueryEndsWithItsRows(t *testing.T) {
	instrumented(t, TextSanitized, func(t *testing.T, f *fixture) {
		stmt, err := f.db.Prepare("select n from generate_series(1, 3) n")
		require.NoError(t, err)
		rows, err := stmt.Query()
		require.NoError(t, err)
		require.Len(t, f.calls(), 1)
		time.Sleep(time.Second)
		require.NoError(t, rows.Close())
		require.Equal(t, []string{"PREPARE SELECT generate_series, 1", "SELECT generate_series Committed, 1 Committed"}, f.lines())
		require.GreaterOrEqual(t, f.calls()[1].EndTime().Sub(f.calls()[1].StartTime()), time.Second)
	})
}

func TestSpansOfThePool(t *testing.T) {
	instrumented(t, TextSanitized, func(t *testing.T, f *fixture) {
		var batch pgx.Batch
		batch.Queue("delete from t")
		batch.Queue("select 1")
		require.NoError(t, f.cluster.SendBatch(t.Context(), &batch).Close())
		_, err := f.cluster.CopyFrom(t.Context(), pgx.Identifier{"t"}, []string{"a"}, pgx.CopyFromRows([][]any{{"x"}}))
		require.NoError(t, err)
		require.Equal(t, []string{"BATCH Committed, 1 Committed", `COPY "t" Committed, 1 Committed`}, f.lines())
		require.Subset(t, attributesOf(f.calls()[0]), map[string]string{"db.operation.name": "BATCH", "db.operation.batch.size": "2", "db.query.text": "delete from t; select ?"})
	})
}

func TestValuesAreShownOnlyOnRequest(t *testing.T) {
	for text, want := range map[Text]string{TextSanitized: "select ?::int", TextFull: "select 'secret'::int", TextNone: ""} {
		instrumented(t, text, func(t *testing.T, f *fixture) {
			_, err := f.db.Exec("select 'secret'::int")
			require.ErrorContains(t, err, "secret")
			span := f.calls()[0]
			require.Equal(t, want, attributesOf(span)["db.query.text"])
			require.Equal(t, text == TextFull, strings.Contains(span.Status().Description, "secret"))
		})
	}
}

func TestGraceMetrics(t *testing.T) {
	instrumentedOn(t, simnode.Config{Nodes: 1}, "&cancel_grace=1s", TextSanitized, func(t *testing.T, f *fixture) {
		for _, seconds := range []float64{1.5, 1.5, 3} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, _ = f.db.ExecContext(ctx, "select pg_sleep($1)", seconds)
			cancel()
		}
		sums := f.sums(t)
		require.EqualValues(t, 2, sums["anywriter.node.graces_kept"])
		require.EqualValues(t, 1, sums["anywriter.node.graces_expired"])
	})
}

func TestMetrics(t *testing.T) {
	instrumented(t, TextSanitized, func(t *testing.T, f *fixture) {
		holder := f.cluster.NewSession()
		_, err := holder.Exec(t.Context(), "select 1", nil)
		require.NoError(t, err)
		time.AfterFunc(time.Second, holder.Release)
		_, err = f.db.Exec("select pg_sleep(2)")
		require.NoError(t, err)
		synctest.Wait()
		want := map[string]float64{
			"db.client.operation.duration": 3, "db.client.connection.wait_time": 1, "db.client.connection.count": 1,
			"db.client.connection.max": 1, "db.client.connection.pending_requests": 0, "db.client.connection.timeouts": 0,
			"anywriter.attempt.duration": 3, "anywriter.node.up": 1, "anywriter.node.retries": 0,
			"anywriter.node.replication_stopped": 0, "anywriter.node.lagging": 0, "anywriter.node.reserve": 0, "anywriter.node.overtaken": 0,
			"anywriter.node.graces_kept": 0, "anywriter.node.graces_expired": 0, "anywriter.writes_waiting": 0,
		}
		for _, total := range totalsOf(cluster.Stats{}) {
			want["anywriter."+total.name] = 0
		}
		require.InDeltaMapValues(t, want, f.sums(t), 0.1)
		span := f.calls()[1]
		require.InDelta(t, 3, span.EndTime().Sub(span.StartTime()).Seconds(), 0.1)

		require.NoError(t, f.stop())
		require.NoError(t, f.stop())
		require.NoError(t, f.db.Ping())
		require.Len(t, f.spans.Ended(), 4)
		require.NotContains(t, f.sums(t), "anywriter.node.up")
	})
}

func TestHedgedRead(t *testing.T) {
	instrumentedOn(t, simnode.Config{}, "&hedge=p95&balancer=round_robin", TextSanitized, func(t *testing.T, f *fixture) {
		time.Sleep(5 * time.Second) // all nodes have answered
		for range 300 {
			require.NoError(t, f.db.QueryRow("select count(*) from t").Scan(new(int)))
		}
		_, err := f.sim.SetLatency(simnode.AtClients(), simnode.AtNode(1), 10*time.Millisecond, 0)
		require.NoError(t, err)
		for range 3 {
			require.NoError(t, f.db.QueryRow("select count(*) from t").Scan(new(int)))
		}
		time.Sleep(time.Second) // the loser has ended
		var hedges []string
		for _, span := range f.spans.Ended() {
			if a := attributesOf(span); a["anywriter.hedge"] == "true" {
				hedges = append(hedges, a["anywriter.node"])
			}
		}
		require.NotEmpty(t, hedges)
		require.NotContains(t, hedges, f.node.Addr())
		require.Len(t, f.calls(), 303)
		require.Len(t, f.spans.Ended(), 2*303+len(hedges))
		sent := float64(len(hedges))
		require.Subset(t, f.sums(t), map[string]float64{"anywriter.hedge.reads": 303, "anywriter.hedge.sent": sent, "anywriter.hedge.won": sent})
	})
}

func TestCancelledLoserIsNoError(t *testing.T) {
	instrumentedOn(t, simnode.Config{}, "&hedge=p95&balancer=round_robin", TextSanitized, func(t *testing.T, f *fixture) {
		time.Sleep(5 * time.Second) // all nodes have answered
		for i := range 303 {
			if i == 300 {
				_, err := f.node.Delay(simnode.Statements("%count%"), time.Hour, 1)
				require.NoError(t, err)
			}
			require.NoError(t, f.db.QueryRow("select count(*) from t").Scan(new(int)))
		}
		time.Sleep(time.Second) // the loser has been cancelled
		var abandoned []string
		for _, span := range f.spans.Ended() {
			a := attributesOf(span)
			require.NotContains(t, a, "error.type")
			require.Zero(t, span.Status())
			if a["anywriter.abandoned"] == "true" {
				abandoned = append(abandoned, a["anywriter.node"])
			}
		}
		require.Equal(t, []string{f.node.Addr()}, abandoned)
	})
}

func TestReadBehindItsToken(t *testing.T) {
	instrumentedOn(t, simnode.Config{Mode: simnode.Eventual}, "", TextSanitized, func(t *testing.T, f *fixture) {
		time.Sleep(5 * time.Second) // all nodes have the table
		late := f.sim.Node(2)
		require.NoError(t, late.SetLag(100*time.Millisecond))
		ctx := cluster.WithCausality(t.Context(), new(cluster.Token))
		_, err := f.db.ExecContext(cluster.WithNode(ctx, f.node.Addr()), "insert into t values ('x')")
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
		defer cancel()
		_, err = f.db.ExecContext(cluster.WithNode(ctx, late.Addr()), "select a from t")
		require.ErrorIs(t, err, cluster.ErrBehind)
		require.Equal(t, []string{"INSERT t Committed, 1 Committed", "SELECT t NotSent behind, 1 NotSent behind"}, f.lines())
		require.Subset(t, f.sums(t), map[string]float64{
			"anywriter.causality.writes": 1, "anywriter.causality.behind": 1, "anywriter.causality.failed": 1,
		})
	})
}

func TestBadConfig(t *testing.T) {
	_, err := Instrument(nil, Config{})
	require.ErrorContains(t, err, "the cluster is nil")
	_, err = Instrument(new(cluster.Cluster), Config{Text: 9})
	require.ErrorContains(t, err, "Text is 9")
}

func TestLagOfStandby(t *testing.T) {
	primary := pgtest.Start(t, pgtest.Options{})
	standby := primary.Standby(t)
	c, err := cluster.Open(t.Context(), cluster.Config{DSNs: []string{primary.DSN() + "&acquire_timeout=60s&max_lag=1s", standby.DSN()}})
	require.NoError(t, err)
	defer c.Close()
	f := &fixture{metrics: sdkmetric.NewManualReader()}
	_, err = Instrument(c, Config{MeterProvider: sdkmetric.NewMeterProvider(sdkmetric.WithReader(f.metrics))})
	require.NoError(t, err)
	conn, err := pgx.Connect(t.Context(), standby.DSN())
	require.NoError(t, err)
	defer conn.Close(t.Context())
	_, err = conn.Exec(t.Context(), "select pg_wal_replay_pause()")
	require.NoError(t, err)
	_, err = c.Exec(t.Context(), "create table t ()")
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		sums := f.sums(t)
		return sums["anywriter.node.replication_lag"] > 1 && sums["anywriter.node.replication_stopped"] == 1 && sums["anywriter.node.lagging"] == 1
	}, time.Minute, 50*time.Millisecond)
}
