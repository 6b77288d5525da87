package callsite_test

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/simnode/explore/internal/callsite"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestFindSeesOnlyItsLabel(t *testing.T) {
	config, err := pgconn.ParseConfig("host=127.0.0.1 sslmode=disable")
	require.NoError(t, err)
	client, server := net.Pipe()
	config.DialFunc = func(context.Context, string, string) (net.Conn, error) { return client, nil }

	done := make(chan error)
	_, _, line, _ := runtime.Caller(0)
	go callsite.Label(t.Context(), "127.0.0.1:12", func(ctx context.Context) { // ends when server is closed
		_, err := pgconn.ConnectConfig(ctx, config) // line+2
		done <- err
	})
	_, err = server.Read(make([]byte, 1))
	require.NoError(t, err)

	innermost, _, _ := strings.Cut(callsite.Find("127.0.0.1:12"), "\t")
	require.Equal(t, fmt.Sprint("callsite_test.go:", line+2), innermost)
	require.Empty(t, callsite.Find("127.0.0.1:1"))
	require.NoError(t, server.Close())
	require.Error(t, <-done)
}
