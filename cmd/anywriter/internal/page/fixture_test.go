package page

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// simPage is the page of a simulator without its HTTP server, and a client of node 1. It needs virtual time.
type simPage struct {
	t        *testing.T
	sim      *simnode.Sim
	recorder *recorder
	switches *controls
	client   *pgx.Conn
}

func openSimPage(t *testing.T) simPage {
	sim := startSim(t)
	dsn := sim.DSN() + "&discover=sql&discover_interval=500ms&application_name=" + Application
	c, err := cluster.Open(t.Context(), cluster.Config{DSNs: []string{dsn}, DialFunc: sim.Dial})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	config := Simulated("sim", sim, c)
	p := simPage{t: t, sim: sim, recorder: &recorder{config: config, clients: newClients()}, switches: newControls(config)}
	t.Cleanup(p.recorder.clients.watch(sim))

	login, err := pgx.ParseConfig("postgres://postgres@" + sim.Node(1).Addr() + "?sslmode=disable")
	require.NoError(t, err)
	login.DialFunc = sim.Dial
	p.client, err = pgx.ConnectConfig(t.Context(), login)
	require.NoError(t, err)
	t.Cleanup(func() { _ = p.client.Close(context.Background()) })
	p.frameAfter(time.Second)
	return p
}

func (p simPage) frameAfter(wait time.Duration) frame {
	virtualtime.Sleep(wait)
	return p.recorder.next(p.t.Context())
}

func (p simPage) exec(sql string, args ...any) error {
	_, err := p.client.Exec(p.t.Context(), sql, args...)
	return err
}

// press turns a switch on for the first parts of a kind, such as "node".
func (p simPage) press(name, part string, count int) {
	for number := 1; number <= count; number++ {
		require.NoError(p.t, p.switches.set(fmt.Sprint(part, " ", number), name, true))
	}
}
