package pgtest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
)

// settleTimeout bounds the wait for a leader or for its standbys. An election takes up to 40
// seconds, and a member that returns may have to be copied again.
const settleTimeout = 2 * time.Minute

// Patroni is three servers that Patroni manages with one etcd. Its methods and those of its members fail the
// test on an error.
type Patroni struct {
	// Members are the servers. They trust every user.
	Members []*Member

	// etcd is host:port of its API.
	etcd    string
	profile patroniProfile
	bin     Binaries
	owner   *account
}

// Member is one machine of a Patroni cluster: Patroni and its PostgreSQL server.
type Member struct {
	// Addr is host:port of the server.
	Addr string

	name, api, root string
	host            Host
	owner           *account
	patroni         *daemon
	frozen          []int
}

// patroniProfile has the settings in which the two kinds of clusters differ.
type patroniProfile struct {
	// dcs has settings of Patroni, and parameters those of its servers, as the items of a YAML mapping.
	dcs, parameters string
	// successorCheck is the health check that a standby passes if it may take over.
	successorCheck string
	// haproxyChecks has HAProxy's settings for finding the leader.
	haproxyChecks string
}

// quickProfile has a lease of 8 s in place of Patroni's 30, so that a test takes less time. Like a DNS name or a
// Kubernetes service, its HAProxy leads to an old leader for some seconds, and leaves the open connections to it alone.
var quickProfile = patroniProfile{
	dcs:            "ttl: 8, loop_wait: 1, retry_timeout: 3, synchronous_mode: true, synchronous_mode_strict: true,",
	parameters:     "wal_retrieve_retry_interval: 500ms,",
	successorCheck: "/sync",
	haproxyChecks:  "timeout check 2s\n  default-server inter 1s fall 3 rise 2",
}

// stockProfile has Patroni's defaults, and the timers that Patroni's documentation gives for HAProxy.
var stockProfile = patroniProfile{
	successorCheck: "/replica",
	haproxyChecks:  "timeout check 5s\n  retries 2\n  default-server inter 3s fall 3 rise 2 on-marked-down shutdown-sessions",
}

// StartPatroni starts a cluster on the loopback, waits until it has settled, and has t.Cleanup end it. Its ttl is
// 8 s. Replication is synchronous, so no failover loses an acknowledged commit. It skips the test with one line if
// a program is missing (or fails it if ANYWRITER_PG_REQUIRE is set).
func StartPatroni(t testing.TB) *Patroni {
	t.Helper()
	return startPatroni(t, quickProfile, Host{}, [3]Host{})
}

// StartStockPatroni is StartPatroni with Patroni's default timers and asynchronous replication, and with a host
// for etcd and for each member. This process must be able to reach them.
func StartStockPatroni(t testing.TB, etcd Host, members [3]Host) *Patroni {
	t.Helper()
	return startPatroni(t, stockProfile, etcd, members)
}

func startPatroni(t testing.TB, profile patroniProfile, etcdHost Host, hosts [3]Host) *Patroni {
	t.Helper()
	p := &Patroni{profile: profile}
	need(t, "Patroni", p.find())

	etcd, peer := etcdHost.reserveAddr(t), "http://"+etcdHost.reserveAddr(t)
	p.etcd = etcd
	p.run(t, etcdHost, p.folder(t, "etcd"), "etcd", "--name=etcd", "--data-dir=etcd",
		"--listen-client-urls=http://"+etcd, "--advertise-client-urls=http://"+etcd, "--enable-v2",
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=etcd="+peer)
	await(t, "etcd", func() bool { return answers("http://" + etcd + "/health") })

	for i, host := range hosts {
		m := &Member{name: fmt.Sprint("member", i), Addr: host.reserveAddr(t), api: host.reserveAddr(t), host: host, owner: p.owner}
		m.root = p.folder(t, m.name)
		p.write(t, m.root, "patroni.yml",
			fmt.Sprintf(patroniConfig, m.name, m.api, etcd, m.Addr, m.root, p.bin.Dir, host.clients(), profile.dcs, profile.parameters))
		m.Start(t)
		t.Cleanup(func() { check(t, m.patroni.Close()) }) // the folder's watchdog then ends the server
		p.Members = append(p.Members, m)
	}
	p.Settle(t)
	return p
}

// patroniConfig uses etcd's API v2: with v3, Patroni 3.0.2 renews the leader key without comparing it, so a
// thawed leader can take the key back from its successor, whose commits are then lost.
const patroniConfig = `
scope: test
name: %[1]s
restapi: {listen: "%[2]s", connect_address: "%[2]s"}
etcd: {hosts: "%[3]s"}
watchdog: {mode: "off"}
bootstrap:
  initdb: [no-sync, data-checksums, {locale: C}, {encoding: UTF8}, {wal-segsize: "1"}]
  dcs: {%[8]s postgresql: {use_pg_rewind: true, parameters: {max_connections: 200}}}
postgresql:
  listen: "%[4]s"
  connect_address: "%[4]s"
  data_dir: "%[5]s/data"
  pgpass: "%[5]s/pgpass"
  bin_dir: "%[6]s"
  authentication: {superuser: {username: postgres}, replication: {username: replicator, password: replicator}}
  pg_hba: [local all all trust, host all all %[7]s trust, host replication all %[7]s trust]
  basebackup: [no-sync, {checkpoint: fast}]
  remove_data_directory_on_rewind_failure: true
  remove_data_directory_on_diverged_timelines: true
  parameters: {%[9]s unix_socket_directories: "%[5]s", fsync: "off", jit: "off", shared_buffers: 16MB, dynamic_shared_memory_type: mmap}
`

// StartHAProxy starts an HAProxy on the loopback that asks Patroni for the leader, and returns its address
// once it has found the standbys.
func (p *Patroni) StartHAProxy(t testing.TB) (addr string) {
	t.Helper()
	addr = ReserveAddr(t)
	config := fmt.Sprintf(haproxyConfig, addr, p.profile.haproxyChecks)
	for _, m := range p.Members {
		_, port, _ := strings.Cut(m.api, ":")
		config += fmt.Sprintf("  server %s %s check port %s\n", m.name, m.Addr, port)
	}
	root := p.folder(t, "haproxy")
	p.write(t, root, "haproxy.cfg", config)
	p.run(t, Host{}, root, "haproxy", "-db", "-f", "haproxy.cfg")
	await(t, "checks of HAProxy", func() bool { return strings.Count(readLog(filepath.Join(root, "log")), " is DOWN") >= len(p.Members)-1 })
	return addr
}

const haproxyConfig = `
global
  maxconn 100
listen primary
  bind %s
  mode tcp
  timeout connect 4s
  timeout client 30m
  timeout server 30m
  option httpchk GET /primary
  %s
`

func (p *Patroni) find() (err error) {
	for _, name := range []string{"patroni", "etcd", "haproxy"} {
		if _, err := findProgram(name); err != nil {
			return err
		}
	}
	if p.bin, err = Find(); err != nil {
		return err
	}
	p.owner, err = serverAccount()
	return err
}

// folder makes a folder with a watchdog. A test that fails shows the end of the log in it.
func (p *Patroni) folder(t testing.TB, name string) string {
	root, err := makeRoot(p.owner)
	check(t, err)
	dog, err := startWatchdog(root)
	check(t, err)
	t.Cleanup(func() {
		if log, err := os.ReadFile(filepath.Join(root, "log")); err == nil && t.Failed() {
			t.Logf("log of %s:\n%s", name, tail(string(log)))
		}
		check(t, dog.finish())
	})
	return root
}

func (p *Patroni) write(t testing.TB, root, name, text string) {
	path := filepath.Join(root, name)
	check(t, errors.Join(os.WriteFile(path, []byte(text), 0o600), p.owner.own(path)))
}

func (p *Patroni) run(t testing.TB, host Host, root, name string, args ...string) {
	d, err := startDaemon(host, p.owner, root, name, args...)
	lend(t, name, d, err)
}

// Leader waits until a member other than old, which may be nil, is the leader and takes writes.
func (p *Patroni) Leader(t testing.TB, old *Member) (leader *Member) {
	t.Helper()
	await(t, "leader", func() bool {
		leader = p.with("/primary", old)
		return leader != nil
	})
	return leader
}

// Settle waits until both standbys follow the leader and one of them may take over, and
// returns the leader.
func (p *Patroni) Settle(t testing.TB) (leader *Member) {
	t.Helper()
	await(t, "leader with two standbys", func() bool {
		if leader = p.with("/primary", nil); leader == nil {
			return false
		}
		var status struct{ Replication []struct{ State string } }
		body, err := request(http.MethodGet, "http://"+leader.api+"/primary", "", time.Second)
		if err != nil || json.Unmarshal(body, &status) != nil {
			return false
		}
		streaming := 0
		for _, standby := range status.Replication {
			if standby.State == "streaming" {
				streaming++
			}
		}
		return streaming == len(p.Members)-1 && p.with(p.profile.successorCheck, leader) != nil
	})
	return leader
}

// AwaitRenewal waits until the leader renews its lease. A failover then takes the whole ttl.
func (p *Patroni) AwaitRenewal(t testing.TB) {
	t.Helper()
	_, err := request(http.MethodGet, "http://"+p.etcd+"/v2/keys/service/test/leader?wait=true", "", settleTimeout)
	check(t, err)
}

// with returns a member other than except that passes one of Patroni's health checks, or nil.
func (p *Patroni) with(healthCheck string, except *Member) *Member {
	for _, m := range p.Members {
		if m != except && answers("http://"+m.api+healthCheck) {
			return m
		}
	}
	return nil
}

// Switchover has the leader hand over to a standby, and waits for the new leader.
func (p *Patroni) Switchover(t testing.TB, leader *Member) {
	t.Helper()
	// Patroni refuses while it can't reach the standby, and reports a slow switchover as failed.
	await(t, "switchover", func() bool {
		_, _ = request(http.MethodPost, "http://"+leader.api+"/switchover", fmt.Sprintf(`{"leader": %q}`, leader.name), settleTimeout)
		return p.with("/primary", leader) != nil
	})
}

// SocketDSN connects as postgres through the server's unix socket, which no fault of the network affects.
func (m *Member) SocketDSN() string {
	_, port, _ := strings.Cut(m.Addr, ":")
	return fmt.Sprintf("host=%s port=%s user=postgres dbname=postgres", m.root, port)
}

// Start starts the Patroni of a member that was killed. Patroni starts the server.
func (m *Member) Start(t testing.TB) {
	t.Helper()
	d, err := startDaemon(m.host, m.owner, m.root, "patroni", "patroni.yml")
	check(t, err)
	m.patroni = d
}

// Restart has Patroni restart the member's server, and waits until it runs. A leader stays the leader.
func (m *Member) Restart(t testing.TB) {
	t.Helper()
	_, err := request(http.MethodPost, "http://"+m.api+"/restart", "{}", settleTimeout)
	check(t, err)
}

// Freeze stops Patroni and all processes of the server by SIGSTOP.
func (m *Member) Freeze(t testing.TB) {
	t.Helper()
	check(t, stopProcess(m.patroni.cmd.Process.Pid))
	file, err := os.ReadFile(filepath.Join(m.root, "data", "postmaster.pid"))
	check(t, err)
	line, _, _ := bytes.Cut(file, []byte("\n"))
	postmaster, err := strconv.Atoi(string(line))
	check(t, err)
	m.frozen, err = stopTree(postmaster)
	check(t, err)
}

// Thaw lets a frozen member go on.
func (m *Member) Thaw(t testing.TB) {
	t.Helper()
	check(t, signalAll(append(m.frozen, m.patroni.cmd.Process.Pid), sigCont))
}

// Kill ends Patroni and all processes of the server by SIGKILL.
func (m *Member) Kill(t testing.TB) {
	t.Helper()
	m.Freeze(t)
	check(t, errors.Join(m.patroni.Close(), killAll(m.frozen)))
}

// HoldReplication stops the member's WAL receiver until release is called. Meanwhile the
// leader's commits reach the member's socket, and wait for an acknowledgement.
func (m *Member) HoldReplication(t testing.TB) (release func()) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), "postgres://postgres@"+m.Addr+"/postgres?sslmode=disable")
	check(t, err)
	var pid int
	err = conn.QueryRow(t.Context(), "select pid from pg_stat_wal_receiver").Scan(&pid)
	check(t, errors.Join(err, conn.Close(t.Context())))
	check(t, stopProcess(pid))
	return func() { check(t, signal(pid, sigCont)) }
}

// request returns the body of an answer with status 200.
func request(method, url, body string, timeout time.Duration) ([]byte, error) {
	req, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	client := http.Client{Timeout: timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	answer, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return nil, errors.New(answer.Status)
	}
	return io.ReadAll(answer.Body)
}

func answers(url string) bool {
	_, err := request(http.MethodGet, url, "", 2*time.Second)
	return err == nil
}

// await polls slowly, because each request costs Patroni a query.
func await(t testing.TB, what string, done func() bool) {
	t.Helper()
	deadline := time.Now().Add(settleTimeout)
	for tick := time.Tick(200 * time.Millisecond); !done(); <-tick {
		if time.Now().After(deadline) {
			t.Fatalf("no %s within %v", what, settleTimeout)
		}
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
