package prometheus

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	prom "github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

type fixed cluster.Stats

func (f fixed) Stats() cluster.Stats { return cluster.Stats(f) }

func scrape(t *testing.T, collectors ...prom.Collector) string {
	t.Helper()
	registry := prom.NewPedanticRegistry()
	registry.MustRegister(collectors...)
	problems, err := testutil.GatherAndLint(registry)
	require.NoError(t, err)
	require.Empty(t, problems)
	w := httptest.NewRecorder()
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
	return w.Body.String()
}

func TestScrape(t *testing.T) {
	source := fixed{Queue: 3, Nodes: []cluster.NodeStats{
		{
			Addr: "a", State: health.Up, Version: "15\xff", Outcomes: cluster.Outcomes{CommitSent: 7}, GracesKept: 5, GracesExpired: 2,
			Latency: cluster.Latency{Counts: [20]int64{0: 1, 1: 2, 19: 4}, Sum: time.Hour},
		},
		{Addr: "refuses", State: health.Up, Err: os.ErrPermission},
		{Addr: "a", Note: "is being added"},
	}}
	text := scrape(t, NewCollector(source, "x"), NewCollector(fixed{}, "y"))
	for _, line := range []string{
		`queue_length{cluster="x"} 3`,
		`queue_length{cluster="y"} 0`,
		`node_up{cluster="x",node="a"} 1`,
		`node_up{cluster="x",node="refuses"} 0`,
		`node_state{cluster="x",node="a",state="Up"} 1`,
		`node_state{cluster="x",node="a",state="Draining"} 0`,
		`node_info{cluster="x",engine="",node="a",version="15?",zone=""} 1`,
		`node_outcomes_total{cluster="x",node="a",outcome="CommitSent"} 7`,
		`node_graces_total{cluster="x",node="a",result="kept"} 5`,
		`node_graces_total{cluster="x",node="a",result="expired"} 2`,
		`node_latency_seconds_bucket{cluster="x",node="a",le="0.000128"} 3`,
		`node_latency_seconds_bucket{cluster="x",node="a",le="16.777216"} 3`,
		`node_latency_seconds_bucket{cluster="x",node="a",le="+Inf"} 7`,
		`node_latency_seconds_sum{cluster="x",node="a"} 3600`,
	} {
		require.Contains(t, text, "\nanywriter_"+line+"\n")
	}
}

func TestLag(t *testing.T) {
	text := scrape(t, NewCollector(fixed{Nodes: []cluster.NodeStats{
		{Addr: "a", Lag: 2500 * time.Millisecond, LagKnown: true, Lagging: true, ReplicationStopped: true},
		{Addr: "b", Reserve: true, Overtaken: true},
	}}, "x"))
	for _, line := range []string{
		`replication_lag_seconds{cluster="x",node="a"} 2.5`, `replication_stopped{cluster="x",node="a"} 1`,
		`lagging{cluster="x",node="a"} 1`, `lagging{cluster="x",node="b"} 0`, `reserve{cluster="x",node="b"} 1`,
		`overtaken{cluster="x",node="a"} 0`, `overtaken{cluster="x",node="b"} 1`,
	} {
		require.Contains(t, text, "\nanywriter_node_"+line+"\n")
	}
	require.NotContains(t, text, `lag_seconds{cluster="x",node="b"}`)
}

func TestMeshWhoseWritesWait(t *testing.T) {
	nodes := []cluster.NodeStats{{Addr: "a", GetsWrites: true, GetsReads: true}}
	waiting := fixed{Nodes: nodes, Placement: cluster.Placement{Elected: true, WaitsFor: "b is silent"}}
	text := scrape(t, NewCollector(waiting, "x"), NewCollector(fixed{Nodes: nodes}, "y"))
	for _, line := range []string{
		`writes_waiting{cluster="x"} 1`, `node_eligible{cluster="x",node="a",work="writes"} 0`, `node_eligible{cluster="x",node="a",work="reads"} 1`,
		`writes_waiting{cluster="y"} 0`, `node_eligible{cluster="y",node="a",work="writes"} 1`,
	} {
		require.Contains(t, text, "\nanywriter_"+line+"\n")
	}
}

// promtool tests the rules on series that its own file invents. This test ties them to the collector's.
func TestRulesSelectExportedSeries(t *testing.T) {
	rules, err := os.ReadFile("alerts.yml")
	require.NoError(t, err)
	text := scrape(t, NewCollector(fixed{Nodes: []cluster.NodeStats{{Addr: "a", LagKnown: true}}}, "x"))
	selectors := regexp.MustCompile(`(anywriter_\w+)(?:\{(.*?)\})?`).FindAllStringSubmatch(string(rules), -1)
	require.NotEmpty(t, selectors)
	for _, s := range selectors {
		require.Regexp(t, "\n"+s[1]+`\{.*`+regexp.QuoteMeta(s[2]), text)
	}
}

func TestHedgesAndCausality(t *testing.T) {
	text := scrape(t, NewCollector(fixed{
		Hedges:    cluster.HedgeStats{Reads: 1, Sent: 2, Won: 3, Denied: 4, Cancelled: 5},
		Causality: cluster.CausalityStats{Writes: 6, Checks: 7, Behind: 8, Failed: 9},
	}, "x"))
	for i, name := range []string{
		"hedge_reads", "hedge_sent", "hedge_won", "hedge_denied", "hedge_cancelled",
		"causality_writes", "causality_checks", "causality_behind", "causality_failed",
	} {
		require.Contains(t, text, fmt.Sprintf("\nanywriter_%s_total{cluster=\"x\"} %d\n", name, i+1))
	}
}

func TestScrapeOfPostgreSQL(t *testing.T) {
	server := pgtest.Start(t, pgtest.Options{})
	c, err := cluster.Open(t.Context(), cluster.Config{DSNs: []string{server.DSN() + "&acquire_timeout=60s&dial_timeout=60s&probe_interval=30s"}})
	require.NoError(t, err)
	defer c.Close()
	s := c.NewSession()
	_, err = s.Exec(t.Context(), "select 1", nil)
	s.Release()
	require.NoError(t, err)
	c.Close() // a scrape may come later
	text := scrape(t, NewCollector(c, "x"))
	require.Contains(t, text, fmt.Sprintf(`outcomes_total{cluster="x",node=%q,outcome="Committed"} 1`, server.Addr()))
	require.Contains(t, text, fmt.Sprintf(`engine="postgres",node=%q,version="%d`, server.Addr(), server.Major()))
}

func TestManualNamesEveryMetric(t *testing.T) {
	page, err := os.ReadFile("../../../docs/guides/monitoring.md")
	require.NoError(t, err)
	for name := range NewCollector(fixed{}, "").descs {
		require.True(t, strings.Contains(string(page), "`"+name+"`"), name)
	}
}
