package page

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/simnode/hook"
)

func TestThePageShowsOtherClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := startSim(t)
		open := func(options string) *cluster.Cluster {
			c, err := cluster.Open(t.Context(), cluster.Config{DSNs: []string{sim.DSN() + options}, DialFunc: sim.Dial})
			require.NoError(t, err)
			t.Cleanup(c.Close)
			return c
		}
		own := open("&application_name=" + Application)
		open("") // it only probes
		send := func(node int, sql string) {
			config, err := pgconn.ParseConfig("postgres://postgres@" + sim.Node(node).Addr() + "/postgres?sslmode=disable")
			require.NoError(t, err)
			config.DialFunc = sim.Dial
			conn, err := pgconn.ConnectConfig(t.Context(), config)
			require.NoError(t, err)
			_ = conn.Exec(t.Context(), sql).Close()
			require.NoError(t, conn.Close(t.Context()))
		}
		time.Sleep(time.Second)
		r := recorder{config: Simulated("sim", sim, own), clients: newClients()}
		defer r.clients.watch(sim)()
		next := func() frame { return r.next(t.Context()) }
		next()

		began := time.Now()
		s := own.NewSession()
		_, err := s.Exec(cluster.WithNode(t.Context(), sim.Node(1).Addr()), "select 'own'", nil)
		require.NoError(t, err)
		s.Release()
		send(2, "select pg_sleep(0.2)")
		send(2, "select pg_sleep(0.4)")
		send(3, "select 1/0 -- "+strings.Repeat("é", 1000))
		time.Sleep(time.Until(began.Add(2 * time.Second)))
		f := next()
		for i, want := range []float64{0.5, 1, 0.5} {
			require.InDelta(t, want, *f.Nodes[i].Rate, 0.01, "node %d", i+1)
		}
		require.InDelta(t, 300, *f.Nodes[1].LatencyMillis, 10)
		require.Len(t, f.Statements, 3)
		require.Equal(t, "division by zero (22012)", f.Statements[0].Outcome)
		require.Less(t, len(f.Statements[0].SQL), longestText+10)
		require.Equal(t, "select pg_sleep(0.2)", f.Statements[2].SQL)

		time.Sleep(time.Second)
		require.Zero(t, *next().Nodes[1].Rate, "probes don't count")
	})
}

func TestAStatementCostsThePageNoAllocation(t *testing.T) {
	c, s := newClients(), hook.Statement{Node: 1, PID: 7, SQL: "select 1"}
	ctx := t.Context()
	require.Zero(t, testing.AllocsPerRun(100, func() { c.before(ctx, s); c.after(s, hook.Result{Tag: "SELECT 1"}) }))
	_, statements := c.take()
	require.Len(t, statements, keptStatements)
	require.Equal(t, 101, statements[0].ID)
}

func TestCallsOfTheSchemaSimnodeAreListedWithTheirOutcomes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openSimPage(t)
		for range 2 { // the second call finds the statement prepared
			require.NoError(t, p.exec("select simnode.thaw($1)", 2))
		}
		require.Error(t, p.exec("select simnode.kill(9)"))
		require.Error(t, p.exec("select simnode.absent($1)", 1))
		require.NoError(t, p.exec("select 1; select simnode.thaw(3)"))
		var listed []string
		for _, s := range slices.Backward(p.frameAfter(0).Statements) {
			assert.Equal(t, p.client.PgConn().PID(), s.PID)
			listed = append(listed, fmt.Sprintf("%d: %s: %.18s", s.Node, s.SQL, s.Outcome))
		}
		require.Equal(t, []string{
			"1: select simnode.thaw($1): SELECT 1",
			"1: select simnode.thaw($1): SELECT 1",
			"1: select simnode.kill(9): there is no node 9",
			"1: select simnode.absent($1): function simnode.a",
			"1: select 1;: SELECT 1",
			"1: select simnode.thaw(3): SELECT 1",
		}, listed)
	})
}

func TestNoPartOfAFrameHasAPassword(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openSimPage(t)
		require.NoError(t, p.exec("select simnode.delay('%role%', '1ms', times => 0)")) // its hits quote the statement
		require.NoError(t, p.exec("create role r password 'sesame'"))
		require.Error(t, p.exec("alter role r passwort 'sesame'"))
		require.Error(t, p.exec("alter role r password = 'sesame"))
		require.NoError(t, p.exec("alter role r password '"+strings.Repeat("sesame", longestText)+"'"))
		f := p.frameAfter(0)
		data, err := json.Marshal(f)
		require.NoError(t, err)
		require.NotContains(t, string(data), "sesame")
		require.Equal(t, "create role r password (hidden)", f.Statements[3].SQL)
	})
}
