package pgtest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// BouncerOptions are what a PgBouncer can be started with. The zero value has
// PgBouncer's own defaults and trusts every local client.
type BouncerOptions struct {
	// Settings are settings of PgBouncer by name, for example pool_mode.
	Settings map[string]string
	// Users are additional users that may log in without a password.
	Users []string
	// Backend is the host:port of the server, if not that of the Server itself:
	// of a proxy in front of it, for example.
	Backend string
	// ConnectQuery, if set, runs in each new server session. It must contain no single quote.
	ConnectQuery string
	// Host is where PgBouncer listens. The zero value is the loopback of this process.
	Host Host
}

// Bouncer is a running PgBouncer. Its methods may be called from any goroutine.
type Bouncer struct {
	root string
	host Host
	port int
	cmd  *exec.Cmd // the shell that ends PgBouncer when pipe is closed
	pipe *os.File

	releasePort func() error
}

// Bouncer starts a PgBouncer in front of the server and has t.Cleanup end it. It
// skips the test with one line if PgBouncer isn't installed (or fails it if
// ANYWRITER_PG_REQUIRE is set).
func (s *Server) Bouncer(t testing.TB, opts BouncerOptions) *Bouncer {
	t.Helper()
	b, err := s.OpenBouncer(opts)
	return lend(t, "PgBouncer", b, err)
}

// StartBouncer is [Server.Bouncer] for opts.Backend, which needn't be a Server and asks for no password.
func StartBouncer(t testing.TB, opts BouncerOptions) *Bouncer {
	t.Helper()
	b, err := openBouncer(opts, "")
	return lend(t, "PgBouncer", b, err)
}

// bouncerScript runs PgBouncer until the end of its own input, which comes when the
// process that started it ends in whatever way, and removes its folder.
const bouncerScript = `
"$1" -q "$2/pgbouncer.ini" </dev/null &
pid=$!
cat >/dev/null
kill -CONT "$pid"
kill -KILL "$pid"
wait "$pid"
cd / && rm -rf "$2"
`

// OpenBouncer is Bouncer for callers without a test; they must call Close. The error
// wraps ErrNoProgram if PgBouncer isn't installed.
func (s *Server) OpenBouncer(opts BouncerOptions) (*Bouncer, error) {
	opts.Backend = cmp.Or(opts.Backend, s.Addr())
	return openBouncer(opts, s.opts.Password)
}

func openBouncer(opts BouncerOptions, password string) (*Bouncer, error) {
	program, err := findBouncer()
	if err != nil {
		return nil, err
	}
	owner, err := serverAccount()
	if err != nil {
		return nil, err
	}
	for range portAttempts - 1 {
		b, err := tryBouncer(program, owner, opts, password)
		if !errors.Is(err, errPortTaken) {
			return b, err
		}
	}
	return tryBouncer(program, owner, opts, password)
}

// BouncerEnv is the environment variable that names another PgBouncer program than the installed one.
const BouncerEnv = "ANYWRITER_PGBOUNCER"

func findBouncer() (string, error) {
	if program := os.Getenv(BouncerEnv); program != "" {
		return exec.LookPath(program)
	}
	return findProgram("pgbouncer")
}

// BouncerTracksStatements reports whether PgBouncer has the setting max_prepared_statements, with which
// it keeps a client's prepared statements in transaction mode. It skips the test as Bouncer does.
func BouncerTracksStatements(t testing.TB) bool {
	t.Helper()
	program, err := findBouncer()
	if err != nil {
		Missing(t, err)
	}
	var major, minor int
	version, err := exec.Command(program, "--version").Output()
	if err == nil {
		_, err = fmt.Sscanf(string(version), "PgBouncer %d.%d", &major, &minor)
	}
	if err != nil {
		t.Fatalf("the version of %s: %v", program, err)
	}
	return major > 1 || minor >= 21
}

// errPortTaken is the error of a start at a port that another program has taken
// since it was chosen.
var errPortTaken = errors.New("the port is taken")

func tryBouncer(program string, owner *account, opts BouncerOptions, password string) (*Bouncer, error) {
	root, err := makeRoot(owner)
	if err != nil {
		return nil, err
	}
	port, release, err := reservePort()
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(root))
	}
	b := &Bouncer{root: root, host: opts.Host, port: port, releasePort: release}
	err = b.configure(owner, opts, password)
	if err == nil {
		err = b.launch(program, owner)
	}
	if err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return b, nil
}

// configure writes PgBouncer's configuration and its list of users.
func (b *Bouncer) configure(owner *account, opts BouncerOptions, password string) error {
	host, port, err := net.SplitHostPort(opts.Backend)
	if err != nil {
		return err
	}
	settings := map[string]string{
		"listen_addr": b.host.ip(), "listen_port": strconv.Itoa(b.port), "unix_socket_dir": "",
		"auth_type": "trust", "auth_file": b.path("users"), "admin_users": "postgres",
		"logfile": b.path("log"), "pidfile": b.path("pid"),
	}
	maps.Copy(settings, opts.Settings)
	database := fmt.Sprintf("host=%s port=%s", host, port)
	if opts.ConnectQuery != "" {
		database += " connect_query='" + opts.ConnectQuery + "'"
	}
	var ini, users strings.Builder
	fmt.Fprintf(&ini, "[databases]\n* = %s\n[pgbouncer]\n", database)
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(&ini, "%s = %s\n", name, settings[name])
	}
	for _, user := range append([]string{"postgres"}, opts.Users...) {
		fmt.Fprintf(&users, "%q %q\n", user, password)
	}
	for name, text := range map[string]string{"pgbouncer.ini": ini.String(), "users": users.String()} {
		if err := os.WriteFile(b.path(name), []byte(text), 0o600); err != nil {
			return err
		}
		if err := owner.own(b.path(name)); err != nil {
			return err
		}
	}
	return nil
}

func (b *Bouncer) launch(program string, owner *account) error {
	read, write, err := os.Pipe()
	if err != nil {
		return err
	}
	b.cmd = b.host.command(owner, "/bin/sh", "-c", bouncerScript, "pgtest-bouncer", program, b.root)
	b.cmd.Stdin, b.cmd.Env, b.cmd.Dir = read, serverEnv(), b.root
	err = errors.Join(b.cmd.Start(), read.Close())
	if err != nil {
		b.cmd = nil
		return errors.Join(err, write.Close())
	}
	b.pipe = write
	return b.waitReady()
}

// waitReady polls until PgBouncer listens.
func (b *Bouncer) waitReady() error {
	var failed error
	err := poll(func() bool {
		switch log := b.Log(); {
		case strings.Contains(log, "already in use"):
			failed = errPortTaken
		case strings.Contains(log, "FATAL"):
			failed = errors.New("it has ended")
		default:
			return strings.Contains(log, "process up")
		}
		return true
	}, "start of PgBouncer")
	if err = errors.Join(err, failed); err != nil {
		return fmt.Errorf("%w: %s", err, tail(b.Log()))
	}
	return nil
}

// Addr is PgBouncer's ip:port.
func (b *Bouncer) Addr() string { return net.JoinHostPort(b.host.ip(), strconv.Itoa(b.port)) }

// DSN is a URL that connects as postgres to database postgres through PgBouncer.
func (b *Bouncer) DSN() string {
	return "postgres://postgres@" + b.Addr() + "/postgres?sslmode=disable"
}

// Log returns all that PgBouncer has logged.
func (b *Bouncer) Log() string { return readLog(b.path("log")) }

// Command runs a command of the administration console, such as PAUSE or SHOW
// POOLS, and returns the rows of its answer.
func (b *Bouncer) Command(ctx context.Context, sql string) ([][][]byte, error) {
	conn, err := pgconn.Connect(ctx, "postgres://postgres@"+b.Addr()+"/pgbouncer?sslmode=disable")
	if err != nil {
		return nil, err
	}
	results, err := conn.Exec(ctx, sql).ReadAll()
	err = errors.Join(err, conn.Close(ctx))
	if len(results) == 0 {
		return nil, err
	}
	return results[0].Rows, err
}

// Freeze stops the process; Thaw lets it go on.
func (b *Bouncer) Freeze() error { return b.signal(sigStop) }

// Thaw lets a frozen PgBouncer go on.
func (b *Bouncer) Thaw() error { return b.signal(sigCont) }

func (b *Bouncer) signal(sig syscall.Signal) error {
	text, err := os.ReadFile(b.path("pid"))
	if err != nil {
		return err
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return err
	}
	return signal(pid, sig)
}

func (b *Bouncer) path(name string) string { return filepath.Join(b.root, name) }

// finish ends the process and waits for it.
func (b *Bouncer) finish() error {
	if b.cmd == nil {
		return nil
	}
	err := b.pipe.Close()
	waited := make(chan error, 1)
	go func() { waited <- b.cmd.Wait() }() // ends with the script, whose PgBouncer is killed
	select {
	case waitErr := <-waited:
		err = errors.Join(err, waitErr)
	case <-time.After(startTimeout):
		err = errors.Join(err, fmt.Errorf("PgBouncer didn't end within %v", startTimeout))
	}
	b.cmd = nil
	return err
}

// Close ends PgBouncer, releases its port and removes its folder.
func (b *Bouncer) Close() error {
	return errors.Join(b.finish(), b.releasePort(), os.RemoveAll(b.root))
}
