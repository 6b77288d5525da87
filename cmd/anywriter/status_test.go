package main

import (
	"context"
	"encoding/json"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

func TestStatusAndDoctor(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{Password: "secret"})
	dsn := server.DSN() + "&acquire_timeout=60s&dial_timeout=60s&probe_interval=30s&max_conns_per_node=4"
	wrong := strings.Replace(dsn, "secret", "secret2", 1)
	for _, c := range []struct {
		command, dsn, want string
		exit               int
	}{
		{"status", dsn, `Writer +- +postgres \d+.* ms +\d of 100 +reads, writes`, exitOK},
		{"status", wrong, "(?s)Unusable.*28P01.*A write would find no node", exitFailed},
		{"doctor", dsn, "Problems: 0. Warnings: 0.", exitOK},
		{"doctor", wrong, "(?s)The password is wrong.*remedy.*Warnings: 0", exitFailed},
		{"doctor", dsn + "&balancr=p2c", "(?s)data source name.*balancer", exitFailed},
	} {
		exit, stdout, stderr := command(t, c.command, c.dsn, "--timeout", "1m")
		require.Regexp(t, c.want, stdout)
		require.Equal(t, c.exit, exit)
		require.NotContains(t, stdout+stderr, "secret")
	}

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	reader, writer := io.Pipe()
	defer reader.Close()
	exit := make(chan int, 1)
	go func() { // ends with ctx
		exit <- run(ctx, []string{"status", "--watch", "--json", "--interval=100ms", "--timeout=1m", wrong}, writer, io.Discard)
		_ = writer.Close()
	}()
	for range 2 {
		var report status.Report
		line := nextLine(t, reader)
		require.NoError(t, json.Unmarshal([]byte(line), &report))
		require.Equal(t, server.Addr(), report.Nodes[0].Addr)
		require.Contains(t, line, `"writes":[]`)
		require.NotContains(t, line, "secret")
	}
	interrupt()
	_, _ = io.Copy(io.Discard, reader)
	require.Equal(t, exitOK, <-exit)
}

func TestHTTPAddress(t *testing.T) {
	for line, want := range map[string]string{
		"host=a": "", "--http host=a": "127.0.0.1:0", "host=a --http": "127.0.0.1:0", "-http --json host=a": "127.0.0.1:0",
		"--http 80 host=a": "127.0.0.1:80", "--http=:80 host=a": "127.0.0.1:80", "--http [::]:80 host=a": "[::]:80",
	} {
		f, err := parseStatus(strings.Fields(line), io.Discard)
		require.NoError(t, err, line)
		require.Equal(t, want, f.http.addr, line)
		require.Equal(t, []string{"host=a"}, f.dsns, line)
	}
}

func TestVersion(t *testing.T) {
	exit, stdout, _ := command(t, "version")
	require.Equal(t, exitOK, exit)
	require.Regexp(t, `^anywriter \S+, .*go1`, stdout)
}
