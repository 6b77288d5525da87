package network

import (
	"bytes"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// A sandbox is a child process that runs one test, in new namespaces for the network, mounts, processes and
// shared memory. It is the first process there. So when it ends, in whatever way, the kernel ends all others,
// and removes their links and mounts. Its files are on such a mount.

// sandboxEnv names the variable that tells a sandbox its folder.
const sandboxEnv = "ANYWRITER_NETWORK_SANDBOX"

var unshareFlags = []string{"--net", "--mount", "--propagation=private", "--pid", "--ipc", "--kill-child", "--mount-proc"}

// hangTimeout bounds each wait. It is generous, because other tests share the machine.
const hangTimeout = time.Minute

// sandboxTimeout bounds a whole test, of which the longest takes about four minutes.
const sandboxTimeout = 10 * time.Minute

func TestMain(m *testing.M) {
	// A user's PATH may lack the folders of ip, nft and dnsmasq.
	_ = os.Setenv("PATH", os.Getenv("PATH")+string(os.PathListSeparator)+"/usr/sbin")
	if isSandbox() {
		go func() { // ends with the parent, which holds the other end of the input
			_, _ = io.Copy(io.Discard, os.Stdin)
			os.Exit(1)
		}()
	}
	goleak.VerifyTestMain(m, goleak.IgnoreCurrent(), // a lookup whose query is lost outlives Close
		goleak.IgnoreAnyFunction("net.(*Resolver).goLookupIPCNAMEOrder"), goleak.IgnoreAnyFunction("net.(*Resolver).exchange"))
}

// isSandbox doesn't rely on the variable alone, because a sandbox changes its links and mounts.
func isSandbox() bool { return os.Getenv(sandboxEnv) != "" && os.Getpid() == 1 }

// onNetwork runs the body of a top-level test in a sandbox, which is the client of a new network.
func onNetwork(t *testing.T, body func(*testing.T, *network)) {
	longtest.SkipBelow(t, longtest.Full)
	if !isSandbox() {
		t.Parallel()
	}
	inSandbox(t, body)
}

// inSandbox is onNetwork for a test or a subtest that chooses its own depth, and when it runs. The sandbox gets
// the further variables of env.
func inSandbox(t *testing.T, body func(*testing.T, *network), env ...string) {
	if isSandbox() {
		body(t, newNetwork(t, os.Getenv(sandboxEnv)))
		return
	}
	needNamespaces(t)
	dir, err := os.MkdirTemp("", "awnet-") // the path of t.TempDir is too long for a unix socket
	require.NoError(t, err)
	defer func() { assert.NoError(t, os.Remove(dir), "the folder stays empty outside the sandbox") }()

	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	child := unshared(t, os.Args[0], "-test.v", "-test.run="+pattern, "-test.timeout="+sandboxTimeout.String())
	// The C library's resolver might ask a daemon of the machine.
	child.Env = slices.Concat(os.Environ(), env, []string{sandboxEnv + "=" + dir, "TMPDIR=" + dir, "GODEBUG=netdns=go"})
	_, err = child.StdinPipe()
	require.NoError(t, err)
	out, err := child.CombinedOutput()
	if err == nil && bytes.Contains(out, []byte("--- SKIP: "+t.Name()+" ")) {
		t.Skip(oneLine(out))
	}
	t.Logf("in the sandbox:\n%s", out)
	require.NoError(t, err)
	require.Contains(t, string(out), "--- PASS: "+t.Name()+" ")
}

// unshared returns a command in new namespaces, and in a session of its own. Linux shares the processors among
// sessions, and each process of PostgreSQL has one. In one session, all sandboxes together would get as much as one
// such process.
func unshared(t *testing.T, command ...string) *exec.Cmd {
	return exec.CommandContext(t.Context(), "setsid", slices.Concat([]string{"unshare"}, unshareFlags, command)...)
}

// needNamespaces skips a test that lacks the privileges or the kernel for a network, also in CI. The
// programs are required there, like the servers.
func needNamespaces(t *testing.T) {
	try := func(script string) {
		if out, err := unshared(t, "sh", "-e", "-c", script).CombinedOutput(); err != nil {
			t.Skipf("can't create a network namespace: %v: %s", err, oneLine(out))
		}
	}
	try("true")
	for _, program := range []string{"ip", "nft", "dnsmasq", "nsenter", "mount"} {
		if _, err := exec.LookPath(program); err != nil {
			pgtest.Missing(t, program+" isn't installed; on Debian the tests need iproute2, nftables and dnsmasq-base")
		}
	}
	try("ip link add type bridge; ip link add type veth; nft add table bridge trial")
}

func oneLine(text []byte) string { return strings.Join(strings.Fields(string(text)), " ") }

// run runs a command, and returns its output.
func run(t *testing.T, command ...string) string {
	t.Helper()
	out, err := exec.Command(command[0], command[1:]...).CombinedOutput()
	require.NoError(t, err, "%s: %s", command, out)
	return string(out)
}

func eventually(t *testing.T, condition func(*assert.CollectT)) {
	t.Helper()
	require.EventuallyWithT(t, condition, hangTimeout, 50*time.Millisecond)
}
