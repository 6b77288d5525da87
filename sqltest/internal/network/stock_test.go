package network

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/internal/testonly/stock"
)

// commandEnv names the variable that tells a sandbox where the command anywriter is.
const commandEnv = "ANYWRITER_NETWORK_COMMAND"

// startInterval returns how long after a cell the next one starts at the depth long, so that all cells together
// keep about half of the processors busy. If they used all, the servers would be too slow for the oracle.
func startInterval(cell stock.Cell) time.Duration {
	cpuTime := 10 * time.Second
	if cell.Route.HasPatroni() {
		cpuTime = 20 * time.Second
	}
	return 2 * cpuTime / time.Duration(runtime.NumCPU())
}

// TestStockDeployments runs the cells of package stock side by side, each in a sandbox of its own. At the depth long it
// runs all of them, with pgx beside the driver, and logs the figures of docs/benchmarks.md.
func TestStockDeployments(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	isLong := longtest.AtLeast(t, longtest.Long)
	play := func(t *testing.T, n *network, cell stock.Cell) {
		drivers := []stock.Driver{stock.Anywriter}
		if isLong && (!cell.Pooled || pgtest.BouncerTracksStatements(t)) { // pgx's default mode needs that
			drivers = append(drivers, stock.Pgx)
		}
		stock.Run(t, cell, newSite(n, cell), drivers...)
	}
	buildCommand := sync.OnceValues(func() (string, error) {
		path := filepath.Join(t.TempDir(), "anywriter")
		build := exec.Command("go", "build", "-o", path, "../../../cmd/anywriter")
		build.Stderr = t.Output()
		return path, build.Run()
	})

	// t.Parallel would run only as many cells at once as there are processors.
	var cells sync.WaitGroup
	defer cells.Wait()
	for _, cell := range stock.Cells() {
		if !isLong && !cell.IsSample() {
			continue
		}
		done := make(chan struct{})
		cells.Go(func() { // ends with the sandbox
			defer close(done)
			t.Run(cell.String(), func(t *testing.T) {
				var env []string
				if cell.Fault == stock.Drained && !isSandbox() {
					path, err := buildCommand()
					require.NoError(t, err)
					env = append(env, commandEnv+"="+path)
				}
				inSandbox(t, func(t *testing.T, n *network) { play(t, n, cell) }, env...)
			})
		})
		if isLong {
			select {
			case <-done:
			case <-time.After(startInterval(cell)):
			}
		}
	}
}

// site is a stock.Site with real servers, each on a host of its own. HAProxy, etcd and a PgBouncer that
// stands before one address run on the client's host.
type site struct {
	*network
	cell    stock.Cell
	manager manager
	// machines has the primary first.
	machines []machine
	// heal, if set, ends the loss of the primary's packets.
	heal func()
}

// machine is a host with a server.
type machine struct {
	host            *host
	addr, socketDSN string
}

// manager looks after the servers of a site.
type manager interface {
	kill()
	// shutDown begins a switchover, and may complete it.
	shutDown()
	// recover returns the machine of the new primary, once that takes writes.
	recover() machine
}

func newSite(n *network, cell stock.Cell) *site {
	s := &site{network: n, cell: cell}
	if cell.Route.HasPatroni() {
		s.manager = startPatroni(s)
	} else {
		s.manager = startProvider(s)
	}
	_, err := s.connectToPrimary().Exec(patient(n.t), stock.Schema)
	require.NoError(n.t, err)
	return s
}

// connectToPrimary opens a session through the unix socket, for the length of the test.
func (s *site) connectToPrimary() *pgx.Conn {
	conn, err := pgx.Connect(patient(s.t), s.machines[0].socketDSN)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = conn.Close(context.Background()) }) // its server may be gone
	return conn
}

// Expose implements stock.Site.
func (s *site) Expose(d stock.Driver) (string, cluster.DialFunc) {
	var addrs []string
	add := func(addr string, bouncerHost pgtest.Host) {
		if s.cell.Pooled {
			addr = pgtest.StartBouncer(s.t, pgtest.BouncerOptions{
				Backend: addr, Host: bouncerHost, Users: []string{string(d)}, Settings: map[string]string{"pool_mode": "transaction"},
			}).Addr()
		}
		addrs = append(addrs, addr)
	}
	switch s.cell.Route {
	case stock.Listed:
		for _, m := range s.machines {
			add(m.addr, m.host.Host)
		}
	case stock.HAProxy:
		add(s.manager.(*patroni).StartHAProxy(s.t), pgtest.Host{})
	case stock.Service:
		add(serviceIP+":5432", pgtest.Host{})
	case stock.Name:
		add(endpointName+":5432", pgtest.Host{})
	default:
		add(s.machines[0].addr, pgtest.Host{})
	}
	return strings.Join(addrs, ","), nil
}

// AwaitWorstMoment implements stock.Site.
func (s *site) AwaitWorstMoment() {
	if p, ok := s.manager.(*patroni); ok {
		p.AwaitRenewal(s.t)
	}
}

// Kill implements stock.Site.
func (s *site) Kill() { s.manager.kill() }

// Disconnect implements stock.Site.
func (s *site) Disconnect() (sessions int) {
	conn := s.connectToPrimary()
	s.heal = sync.OnceFunc(s.cut(s.machines[0].host))
	s.t.Cleanup(s.heal) // pgx closes a connection in the background, and waits for its server
	const count = "select count(*) from pg_stat_activity where usename = $1"
	require.NoError(s.t, conn.QueryRow(patient(s.t), count, string(stock.Anywriter)).Scan(&sessions))
	return sessions
}

// Shutdown implements stock.Site.
func (s *site) Shutdown() time.Time {
	conn, ended := s.connectToPrimary(), make(chan time.Time, 1)
	go func() { // ends with the session, or with the test
		_, _ = conn.WaitForNotification(s.t.Context())
		ended <- time.Now()
	}()
	s.manager.shutDown()
	return <-ended
}

// Drain implements stock.Site. The command's program reads a named pipe, which stays open during the shutdown.
func (s *site) Drain(shutdown func()) {
	pipe := filepath.Join(s.dir, "switchover")
	run(s.t, "mkfifo", pipe)
	dsn := "postgres://postgres@" + s.machines[0].addr + "/postgres?sslmode=disable"
	drain := exec.CommandContext(s.t.Context(), os.Getenv(commandEnv), "drain", dsn, "--", "cat", pipe)
	drain.Stdout = s.t.Output()
	drain.Stderr = drain.Stdout
	require.NoError(s.t, drain.Start())
	var writer io.Closer
	require.Eventually(s.t, func() bool {
		var err error
		writer, err = os.OpenFile(pipe, os.O_WRONLY|syscall.O_NONBLOCK, 0) // fails until cat reads
		return err == nil
	}, hangTimeout, 10*time.Millisecond)
	shutdown()
	require.NoError(s.t, writer.Close())
	require.NoError(s.t, drain.Wait())
}

// Recover implements stock.Site.
func (s *site) Recover() { s.makeFirst(s.manager.recover()) }

func (s *site) makeFirst(primary machine) {
	i := slices.Index(s.machines, primary)
	s.machines[0], s.machines[i] = s.machines[i], s.machines[0]
}

// Stored implements stock.Site.
func (s *site) Stored() []int64 {
	rows, _ := s.connectToPrimary().Query(patient(s.t), "select id from orders") // CollectRows has the error
	ids, err := pgx.CollectRows(rows, pgx.RowTo[int64])
	require.NoError(s.t, err)
	return ids
}

// patroni is the manager of three servers under Patroni.
type patroni struct {
	*pgtest.Patroni
	t        *testing.T
	leader   *pgtest.Member
	machines map[*pgtest.Member]machine
}

func startPatroni(s *site) *patroni {
	hosts := []*host{s.addHost("pg-0"), s.addHost("pg-1"), s.addHost("pg-2")}
	p := &patroni{t: s.t, machines: map[*pgtest.Member]machine{}}
	p.Patroni = pgtest.StartStockPatroni(s.t, s.client.Host, [3]pgtest.Host{hosts[0].Host, hosts[1].Host, hosts[2].Host})
	for i, m := range p.Members {
		p.machines[m] = machine{hosts[i], m.Addr, m.SocketDSN()}
		s.machines = append(s.machines, p.machines[m])
	}
	p.leader = p.Settle(s.t)
	s.makeFirst(p.machines[p.leader])
	return p
}

func (p *patroni) kill()            { p.leader.Kill(p.t) }
func (p *patroni) shutDown()        { p.Switchover(p.t, p.leader) }
func (p *patroni) recover() machine { return p.machines[p.Leader(p.t, p.leader)] }

// provider is the manager that stands for Kubernetes, RDS or systemd. It acts after the cell's outage.
type provider struct {
	*site
	// servers has the primary, and its standby if there is one.
	servers []*pgtest.Server
}

func startProvider(s *site) *provider {
	p := &provider{site: s}
	add := func(start func(pgtest.Host) *pgtest.Server) {
		server := s.newServer(start)
		p.servers = append(p.servers, server.Server)
		s.machines = append(s.machines, machine{server.host, server.Addr(), server.socketDSN()})
	}
	add(func(h pgtest.Host) *pgtest.Server {
		return pgtest.Start(s.t, pgtest.Options{Host: h, MaxConnections: 200})
	})
	if s.cell.Route != stock.OneServer {
		add(func(h pgtest.Host) *pgtest.Server { return p.servers[0].StandbyOn(s.t, h) })
	}
	p.route(s.machines[0].host)
	return p
}

// route lets the cell's address lead to a host.
func (p *provider) route(to *host) {
	switch p.cell.Route {
	case stock.Service:
		p.routeService(to)
	case stock.Name:
		p.moveEndpoint(to)
	}
}

func (p *provider) kill()     { require.NoError(p.t, p.servers[0].Kill()) }
func (p *provider) shutDown() { require.NoError(p.t, p.servers[0].Stop()) }

func (p *provider) recover() machine {
	end := time.Now().Add(p.cell.Outage())
	if p.cell.Route == stock.Service {
		if p.cell.Fault == stock.LostMachine {
			longtest.Elapse(p.t, stock.ServiceSilence)
		}
		p.routeService(nil)
	}
	longtest.Elapse(p.t, time.Until(end))
	if p.cell.Route == stock.OneServer {
		if p.heal != nil {
			p.heal()
		}
		require.NoError(p.t, p.servers[0].Restart())
		return p.machines[0]
	}
	require.NoError(p.t, p.servers[1].Promote())
	p.route(p.machines[1].host)
	return p.machines[1]
}
