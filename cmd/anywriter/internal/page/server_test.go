package page

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/simnode"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func startSim(t *testing.T) *simnode.Sim {
	return drivertest.StartSim(t, simnode.Config{InMemory: true, Latency: time.Millisecond})
}

func TestOnlyItsOwnPageCanAct(t *testing.T) {
	sim := startSim(t)
	s, err := Start("127.0.0.1:0", Config{Sim: sim, Interval: time.Hour, Report: func(context.Context) status.Report { return status.Report{} }})
	require.NoError(t, err)
	defer s.Close()
	const own, stop = "http://localhost:80", "/switch?of=storage+1&name=Stop&on=true&token="
	token := s.guard.token
	for _, c := range []struct {
		method, url, origin string
		want                int
	}{
		{"POST", own + stop, own, 403},
		{"POST", own + stop + token[1:], own, 403},
		{"POST", own + stop + token, "http://localhost:81", 403},
		{"POST", own + stop + token, "null", 403},
		{"POST", "http://localhost.example" + stop + token, "http://localhost.example", 403},
		{"GET", own + stop + token, "", 404},
		{"GET", own + "/frame", "", 403},
		{"POST", own + "/heal", own, 403},
		{"POST", own + "/switch?of=node+9&name=Kill&on=true&token=" + token, own, 400},
		{"POST", own + "/switch?of=storage+1&name=Stop&token=" + token, own, 400},
		{"GET", "http://[::1]:9/", "", 200},
		{"POST", own + stop + token, own, 200},
	} {
		require.True(t, sim.Storage()[0].Running)
		w, r := httptest.NewRecorder(), httptest.NewRequest(c.method, c.url, http.NoBody)
		r.Header.Set("Origin", c.origin)
		s.http.Handler.ServeHTTP(w, r)
		require.Equal(t, c.want, w.Code, c)
		require.NotContains(t, w.Body.String(), token)
		require.Contains(t, w.Header().Get("Content-Security-Policy"), "frame-ancestors 'none'")
	}
	require.False(t, sim.Storage()[0].Running)
	s.Close()
	require.True(t, sim.Storage()[0].Running)
}

func TestEverySwitchShowsAndHeals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := startSim(t)
		c, err := cluster.Open(t.Context(), cluster.Config{DSNs: []string{sim.DSN()}, DialFunc: sim.Dial})
		require.NoError(t, err)
		defer c.Close()
		config := Simulated("sim", sim, c)
		switches, r := newControls(config), recorder{config: config}
		after := func(wait time.Duration, sql string) frame {
			time.Sleep(wait)
			s := c.NewSession()
			defer s.Release()
			_, err := s.Exec(cluster.WithNode(t.Context(), sim.Node(1).Addr()), sql, nil)
			require.NoError(t, err)
			synctest.Wait()
			return r.next(t.Context())
		}
		const write = "insert into t values (1)"
		first, second := after(0, "create table t (a int)"), after(time.Second, write)
		require.InDelta(t, 1, *second.Nodes[0].Rate, 0.1)
		require.Nil(t, second.Nodes[1].LatencyMillis)
		require.Equal(t, first.Nodes[0].Proposals+1, second.Nodes[0].Proposals)
		require.Equal(t, first.Nodes[1].VotesFor+1, second.Nodes[1].VotesFor)

		for _, c := range []struct {
			of, name string
			shows    func(frame) bool
		}{
			{"node 2", "Kill", func(f frame) bool { return f.Nodes[1].Process == "killed" }},
			{"node 2", "Freeze", func(f frame) bool { return *f.Nodes[1].LagRecords > 0 }},
			{"node 2", "Isolate", func(f frame) bool { return f.Nodes[1].Gets == "nothing" }},
			{"node 2", "Partition", func(f frame) bool { return f.Writers == 2 }},
			{"node 1", "Slow", func(f frame) bool { return *f.Nodes[0].LatencyMillis >= 40 }},
			{"node 2", "Read-only", func(f frame) bool { return f.Nodes[1].Role == cluster.RoleReadOnly }},
			{"node 2", "Lag", func(f frame) bool { return *f.Nodes[0].LatencyMillis >= 80 }},
			{"storage 1", "Stop", func(f frame) bool { return f.Storage[0].Behind > 0 }},
		} {
			require.NoError(t, switches.set(c.of, c.name, true))
			require.NoError(t, switches.set(c.of, c.name, true))
			require.Contains(t, switches.states(), switchState{c.of, c.name, true, false})
			require.True(t, c.shows(after(2*time.Second, write)), c.name)
			require.NoError(t, switches.heal())
			require.False(t, c.shows(after(5*time.Second, write)), c.name)
		}
	})
}
