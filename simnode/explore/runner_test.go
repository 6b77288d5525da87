package explore_test

import (
	"context"
	"errors"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
)

func newRowEditor(t *testing.T, timeout time.Duration) *runner.RowEditor {
	sim, err := simnode.Start(t.Context(), simnode.Config{Nodes: 1, InMemory: true})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, sim.Close()) })
	r := &runner.Runner{Subject: runner.Function{}, Timeout: timeout}
	require.NoError(t, r.Open())
	t.Cleanup(func() { require.NoError(t, r.Close()) })
	return &runner.RowEditor{Runner: r, Sim: sim}
}

func TestRowEditorOutlastsTheProgramsTimeout(t *testing.T) {
	_, err := newRowEditor(t, time.Nanosecond).ReadCatalog(t.Context())
	require.NoError(t, err)
}

func TestRowEditorReportsWhyItWasStopped(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	reason := errors.New("interrupted")
	err := newRowEditor(t, time.Minute).Connect(ctx, func(conn *pgx.Conn) error {
		cancel(reason)
		return conn.Ping(ctx)
	})
	require.ErrorIs(t, err, reason)
}

func TestServicePortIsNotEphemeral(t *testing.T) {
	port, err := runner.ChooseServicePort()
	require.NoError(t, err)
	number, err := strconv.Atoi(port)
	require.NoError(t, err)
	require.Less(t, number, 32768)
}

// A port is free between its choice and the service's start, while other jobs choose theirs.
func TestServicePortIsNotChosenTwice(t *testing.T) {
	chosen := map[string]bool{}
	for range 500 {
		port, err := runner.ChooseServicePort()
		require.NoError(t, err)
		require.False(t, chosen[port], port)
		chosen[port] = true
	}
}

func TestPortOfAnotherServerIsNotUsable(t *testing.T) {
	for _, host := range []string{"127.0.0.1", "::1"} {
		t.Run(host, func(t *testing.T) {
			listener, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
			if err != nil && host == "::1" {
				t.Skip("no IPv6 on the loopback")
			}
			require.NoError(t, err)
			defer listener.Close()
			_, port, err := net.SplitHostPort(listener.Addr().String())
			require.NoError(t, err)
			require.False(t, runner.IsUsablePort(port))
		})
	}
}
