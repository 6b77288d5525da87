package scenarios_test

import (
	"context"
	"database/sql"
	"errors"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

// entrance is the way to one server of a cluster. The zero value lets every connection
// pass.
type entrance struct {
	sim     *simnode.Sim
	silence time.Duration // accepts connections at once, and answers after so long
	refuses time.Duration // refuses connections for so long
	lost    bool          // connections are never opened
}

// late is a connection whose server doesn't answer before a given time.
type late struct {
	net.Conn
	at time.Time
}

func (l *late) Read(b []byte) (int, error) {
	time.Sleep(time.Until(l.at))
	return l.Conn.Read(b)
}

// openEntrances opens a DB on several single servers, named a:1, b:1 and so on, and
// returns it with the list of its warnings.
func openEntrances(t *testing.T, params string, entrances ...entrance) (*sql.DB, func() []string) {
	t.Helper()
	began := time.Now()
	var hosts []string
	for i := range entrances {
		hosts = append(hosts, string(rune('a'+i))+":1")
	}
	cfg := drivertest.Config(t, "postgres://postgres@"+strings.Join(hosts, ",")+"/postgres?sslmode=disable"+params)
	cfg.Seed = 1
	cfg.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		e := entrances[addr[0]-'a']
		if time.Since(began) < e.refuses {
			return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
		}
		if e.lost {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		conn, err := e.sim.Dial(ctx, network, e.sim.Node(1).Addr())
		if err != nil {
			return nil, err
		}
		return &late{Conn: conn, at: began.Add(e.silence)}, nil
	}
	var mu sync.Mutex
	var warned []string
	cfg.Events.Warned = func(message string) {
		mu.Lock()
		defer mu.Unlock()
		warned = append(warned, message)
	}
	return sql.OpenDB(driver.NewConnector(cfg)), func() []string {
		mu.Lock()
		defer mu.Unlock()
		return warned
	}
}

// written returns how many rows a server has got by itself; -1 without the table.
func written(t *testing.T, sim *simnode.Sim) (rows int) {
	t.Helper()
	db := drivertest.OpenSim(t, sim, true)
	defer func() { require.NoError(t, db.Close()) }()
	require.NoError(t, db.QueryRowContext(t.Context(), "select count(*) from rows").Scan(&rows))
	return rows
}

// startRows starts a cluster of one node that has an empty table.
func startRows(t *testing.T) *simnode.Sim {
	t.Helper()
	sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})
	db := drivertest.OpenSim(t, sim, true)
	defer func() { require.NoError(t, db.Close()) }()
	_, err := db.ExecContext(t.Context(), "create table rows (id int primary key)")
	require.NoError(t, err)
	return sim
}

// TestNothingIsWrittenToStrangers: servers of different clusters in one list are
// refused before any of them gets a statement, even if one answers much later than the
// other.
func TestNothingIsWrittenToStrangers(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for name, c := range map[string]struct{ blue, green time.Duration }{
		"both at once":               {0, 0},
		"one later":                  {0, 240 * ms},
		"one on a busy machine":      {40 * ms, 400 * ms},
		"both on a busy machine":     {260 * ms, 270 * ms},
		"both on a very busy one":    {260 * ms, 900 * ms},
		"one far away":               {0, 700 * ms},
		"the first later":            {500 * ms, 0},
		"later than operations wait": {1100 * ms, 1150 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				blue, green := startRows(t), startRows(t)
				db, _ := openEntrances(t, "", entrance{sim: blue, silence: c.blue}, entrance{sim: green, silence: c.green})
				defer db.Close()
				began := time.Now()
				_, err := db.ExecContext(t.Context(), "insert into rows (id) values (1)")
				var stranger *cluster.IdentityError
				require.ErrorAs(t, err, &stranger)
				require.ErrorContains(t, err, "belongs to cluster")
				require.LessOrEqual(t, time.Since(began), max(c.blue, c.green)+100*ms)
				_, err = db.ExecContext(t.Context(), "insert into rows (id) values (1)")
				require.ErrorAs(t, err, &stranger)
				require.NoError(t, db.Close())
				require.Zero(t, written(t, blue)+written(t, green))
			})
		})
	}
}

// TestFirstAnswerBesideSickNodes: how long the first operation waits for the identity
// of a slow node, and what that node gets later.
func TestFirstAnswerBesideSickNodes(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		sick entrance
		want time.Duration
	}{
		"dead":       {entrance{refuses: 3 * time.Second}, 0},
		"black hole": {entrance{lost: true}, 250 * ms},
		"frozen":     {entrance{silence: 3 * time.Second}, 750 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				blue, green := startRows(t), startRows(t)
				c.sick.sim = green
				db, warned := openEntrances(t, "", entrance{sim: blue}, c.sick)
				defer db.Close()
				began := time.Now()
				_, err := db.ExecContext(t.Context(), "insert into rows (id) values (0)")
				require.NoError(t, err)
				require.InDelta(t, float64(c.want), float64(time.Since(began)), float64(5*ms))
				for i := range 500 {
					time.Sleep(20 * ms)
					_, err := db.ExecContext(t.Context(), "insert into rows (id) values ($1)", i+1)
					require.NoError(t, err)
				}
				if !c.sick.lost {
					require.Len(t, warned(), 1, "it is said once")
					require.Contains(t, warned()[0], "belongs to cluster")
				}
				require.NoError(t, db.Close())
				require.Equal(t, 501, written(t, blue))
				require.Zero(t, written(t, green))
			})
		})
	}
}

// TestDenialBesideDeadNode: a node that is dead from the start doesn't delay the report of a
// wrong password, unless the program has asked to wait.
func TestDenialBesideDeadNode(t *testing.T) {
	t.Parallel()
	for params, waits := range map[string]time.Duration{"": 0, "&acquire_timeout=3s": 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true, Roles: map[string]string{"postgres": "right"}})
			db, _ := openEntrances(t, "&password=wrong"+params, entrance{refuses: time.Hour}, entrance{sim: sim})
			defer func() { require.NoError(t, db.Close()) }()
			began := time.Now()
			err := db.PingContext(t.Context())
			require.ErrorContains(t, err, "28P01")
			require.InDelta(t, waits.Seconds(), time.Since(began).Seconds(), 0.1)
			require.Equal(t, waits > 0, errors.Is(err, driver.ErrNoNode))
		})
	}
}

// The servers are PostgreSQL with a function yb_servers. A server finds its own row only if that has its IP address.
func TestUniversesOfYugabyte(t *testing.T) {
	t.Parallel()
	first, second := startPostgres(t), startPostgres(t)
	register := func(t *testing.T, s *pgtest.Server, universe, hosts string) {
		drivertest.Control(t, s, "create or replace function yb_servers() returns table (host text, universe_uuid text) language sql "+
			"as $$ select unnest('{"+hosts+"}'::text[]), '"+universe+"' $$")
	}
	for name, c := range map[string]struct {
		firstHosts, secondHosts, secondUniverse string
		wantRefusal, wantDuplicate              bool
	}{
		"two by name":                {"a1,a2", "b1,b2", "green", true, false},
		"two by address":             {"127.0.0.1,127.0.0.2", "127.0.0.1", "green", true, false},
		"one of each":                {"127.0.0.1,127.0.0.2", "b1,b2", "green", true, false},
		"one by name":                {"a1,a2", "a1,a2", "blue", false, false},
		"two ports of one address":   {"127.0.0.1,127.0.0.1", "127.0.0.1,127.0.0.1", "blue", false, false},
		"two ways to the one server": {"127.0.0.1,127.0.0.2", "127.0.0.1,127.0.0.2", "blue", false, true},
	} {
		runWithoutStalls(t, name, func(t *testing.T) {
			register(t, first, "blue", c.firstHosts)
			register(t, second, c.secondUniverse, c.secondHosts)
			db := drivertest.OpenDSN(t, listOf("engine=yugabyte&discover=off", first, second))
			_, err := db.Exec("select txid_current()")
			if c.wantRefusal {
				require.ErrorAs(t, err, new(*cluster.IdentityError))
				return
			}
			require.NoError(t, err)
			pass(time.Second)
			nodes := drivertest.ClusterOf(t, db).Stats().Nodes
			require.Equal(t, c.wantDuplicate, nodes[0].SameAs+nodes[1].SameAs != "")
		})
	}
}
