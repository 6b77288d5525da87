package pgtest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// PgpoolOptions are what a Pgpool-II can be started with. The zero value is the streaming
// replication mode, in which each session reads from a server that Pgpool-II draws at random.
type PgpoolOptions struct {
	// Native selects the native replication mode, in which Pgpool-II sends each write to all servers.
	Native bool
	// SpareFirst makes every session read from another server than the first.
	SpareFirst bool
	// Settings are further settings of Pgpool-II by name. They win over ours.
	Settings map[string]string
}

// Pgpool is a running Pgpool-II. It listens on the loopback only, and has no watchdog.
type Pgpool struct {
	root   string
	port   int
	daemon *daemon

	releasePort func() error
}

// StartPgpool starts a Pgpool-II in front of servers that ask for no password, and has t.Cleanup end
// it. In streaming mode they are a primary and its standbys, and in native mode primaries with the same
// data. It skips the test with one line if Pgpool-II isn't installed (or fails it if
// ANYWRITER_PG_REQUIRE is set).
func StartPgpool(t testing.TB, opts PgpoolOptions, servers ...*Server) *Pgpool {
	t.Helper()
	p, err := openPgpool(opts, servers)
	return lend(t, "Pgpool-II", p, err)
}

// pgpoolScript runs Pgpool-II until the end of its own input, which comes when the process that
// started it ends in whatever way, and removes its folder. Pgpool-II is asked to end, because
// SIGKILL would leave its shared memory and semaphores behind.
const pgpoolScript = `
"$1" --dont-detach --config-file="$2/pgpool.conf" --pcp-file="$2/pcp.conf" </dev/null &
pid=$!
cat >/dev/null
kill -QUIT "$pid"
wait "$pid"
cd / && rm -rf "$2"
`

func openPgpool(opts PgpoolOptions, servers []*Server) (*Pgpool, error) {
	program, err := findProgram("pgpool")
	if err != nil {
		return nil, err
	}
	owner := servers[0].tmpl.owner
	root, err := makeRoot(owner)
	if err != nil {
		return nil, err
	}
	port, release, err := reservePort()
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(root))
	}
	p := &Pgpool{root: root, port: port, releasePort: release}
	err = p.configure(opts, servers)
	if err == nil {
		p.daemon, err = startScript(Host{}, owner, root, "pgpool", pgpoolScript, program, root)
	}
	if err == nil {
		err = p.waitReady()
	}
	if err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

// configure writes the configuration. The administration protocol (PCP) gets no TCP port and no user.
func (p *Pgpool) configure(opts PgpoolOptions, servers []*Server) error {
	settings := map[string]string{
		"backend_clustering_mode": "streaming_replication",
		"listen_addresses":        "127.0.0.1",
		"port":                    strconv.Itoa(p.port),
		"pcp_listen_addresses":    "",
		"use_watchdog":            "off",
		"socket_dir":              p.root,
		"unix_socket_directories": p.root, // the name of socket_dir since version 4.4
		"pcp_socket_dir":          p.root,
		"logdir":                  p.root,
		"pid_file_name":           filepath.Join(p.root, "pid"),
		"pool_passwd":             "",
		"sr_check_user":           "postgres",
		"health_check_user":       "postgres",
		"memqcache_total_size":    "4MB", // the defaults fill 130 MB at the start
		"memqcache_max_num_cache": "10000",
	}
	if opts.Native {
		settings["backend_clustering_mode"] = "native_replication"
	}
	for i, s := range servers {
		n := strconv.Itoa(i)
		settings["backend_hostname"+n] = "127.0.0.1"
		settings["backend_port"+n] = strconv.Itoa(s.port)
		settings["backend_weight"+n] = "1"
	}
	if opts.SpareFirst {
		settings["backend_weight0"] = "0"
	}
	maps.Copy(settings, opts.Settings)
	var conf strings.Builder
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(&conf, "%s = %s\n", name, quote(settings[name]))
	}
	for name, text := range map[string]string{"pgpool.conf": conf.String(), "pcp.conf": ""} {
		path := filepath.Join(p.root, name)
		if err := errors.Join(os.WriteFile(path, []byte(text), 0o600), servers[0].tmpl.owner.own(path)); err != nil {
			return err
		}
	}
	return nil
}

// waitReady polls until Pgpool-II has looked for its primary.
func (p *Pgpool) waitReady() error {
	var failed error
	err := poll(func() bool {
		log := p.Log()
		if strings.Contains(log, "FATAL") {
			failed = errors.New("it has ended")
		}
		return failed != nil || strings.Contains(log, "successfully started")
	}, "start of Pgpool-II")
	if err = errors.Join(err, failed); err != nil {
		return fmt.Errorf("%w: %s", err, tail(p.Log()))
	}
	return nil
}

// Addr is host:port on the loopback interface.
func (p *Pgpool) Addr() string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(p.port)) }

// DSN is a URL that connects as postgres to database postgres through Pgpool-II.
func (p *Pgpool) DSN() string {
	return "postgres://postgres@" + p.Addr() + "/postgres?sslmode=disable"
}

// Log returns all that Pgpool-II has logged.
func (p *Pgpool) Log() string { return readLog(filepath.Join(p.root, "log")) }

// Attached reports for each server whether Pgpool-II still uses it.
func (p *Pgpool) Attached(ctx context.Context) ([]bool, error) {
	conn, err := pgconn.Connect(ctx, p.DSN())
	if err != nil {
		return nil, err
	}
	results, err := conn.Exec(ctx, "show pool_nodes").ReadAll()
	if err = errors.Join(err, conn.Close(ctx)); err != nil {
		return nil, err
	}
	const statusColumn = 3
	var attached []bool
	for _, row := range results[0].Rows {
		attached = append(attached, string(row[statusColumn]) != "down")
	}
	return attached, nil
}

// Close ends Pgpool-II, releases its port and removes its folder.
func (p *Pgpool) Close() error {
	var err error
	if p.daemon != nil {
		err = p.daemon.finish(10 * time.Second)
	}
	return errors.Join(err, p.releasePort(), os.RemoveAll(p.root))
}
