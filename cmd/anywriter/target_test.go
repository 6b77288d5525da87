package main

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

func TestArgumentsOfOnePairFormOneName(t *testing.T) {
	for _, c := range []struct{ args, want []string }{
		{[]string{"host=a", "--timeout=1s", "port=1", "user=u"}, []string{"host=a port=1 user=u"}},
		{[]string{"host=a,b", "password=", "user=u"}, []string{"host=a,b password='' user=u"}},
		{[]string{"host=a", `password='x \' y=z'`, `app.tenant=a\ b`}, []string{`host=a password='x \' y=z' app.tenant=a\ b`}},
		{[]string{"host=a", "password=x;y"}, []string{"host=a password=x;y"}},
		{[]string{"host=a", "postgres://b/d?user=u", "port=1"}, []string{"host=a port=1", "postgres://b/d?user=u"}},
		{[]string{"host=a", "application_name=b c"}, []string{"host=a application_name='b c'"}},
		{[]string{"host=a", "host=b"}, nil},
		{[]string{"host=a", "port=1", "host=b"}, nil},
		{[]string{"host=a port=1", "host=b port=2"}, nil},
		{[]string{"host=a;host=b", "user=u"}, nil},
		{[]string{`password=x\`, "host=a"}, nil},
		{[]string{`password='x`, "host=a"}, nil},
	} {
		if c.want == nil {
			c.want = c.args
		}
		got, err := parseTarget(newFlagSet("status", ""), c.args, io.Discard)
		require.NoError(t, err)
		assert.Equal(t, c.want, got.dsns)
	}
}

func TestCommandsFindTheServerAsPsqlDoes(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := pgtest.Start(t, pgtest.Options{})
	port := fmt.Sprint(server.Port())
	t.Setenv(dsnVariable, "")
	// A name that lacks the host or the port mustn't reach another server of this machine.
	_, closedPort, _ := net.SplitHostPort(pgtest.ReserveAddr(t))
	t.Setenv("PGHOST", t.TempDir())
	t.Setenv("PGPORT", closedPort)
	t.Setenv("PGSSLMODE", "disable")
	reaches := func(args ...string) {
		t.Helper()
		for _, words := range [][]string{{"status"}, {"doctor"}, {"fence", "install"}} {
			code, stdout, stderr := command(t, append(append(words, "--timeout=1m"), args...)...)
			assert.Equal(t, exitOK, code, stdout+stderr)
			assert.Contains(t, stdout, server.Addr(), words)
		}
	}
	reaches("host=127.0.0.1", "port="+port, "user=postgres")

	t.Setenv("PGHOST", "127.0.0.1")
	t.Setenv("PGPORT", port)
	t.Setenv("PGUSER", "postgres")
	reaches()
	code, stdout, _ := command(t, "status", "--timeout=1m", "host=127.0.0.1", "port="+port, "user=absent")
	assert.Equal(t, exitFailed, code, stdout)
	_, _, stderr := command(t, "mesh", "install")
	assert.Contains(t, stderr, "fewer than two primary servers")
	code, _, _ = command(t, "status", "")
	assert.Equal(t, exitUsage, code, "an empty argument is most likely an unset variable")

	services := filepath.Join(t.TempDir(), "services")
	require.NoError(t, os.WriteFile(services, []byte("[bank]\nhost=127.0.0.1\nport="+port+"\nuser=postgres\n"), 0o600))
	for name, value := range map[string]string{"PGHOST": "", "PGPORT": "", "PGUSER": "", "PGSERVICE": "bank", "PGSERVICEFILE": services} {
		t.Setenv(name, value)
	}
	reaches()
}
