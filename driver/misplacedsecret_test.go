package driver_test

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/virtualtime"
)

// TestNoSecretInLaterErrors opens names with a marked password, as it should be written
// and as it shouldn't, at nodes that refuse every connection. A name is refused, or
// neither the errors that follow nor the log show any of the password.
func TestNoSecretInLaterErrors(t *testing.T) {
	t.Parallel()
	const front, back = "Zq7Wk", "x9KjV"
	var names []string
	for _, c := range strings.Split("/?#@:%&=+,; '\"\\", "") {
		secret := front + c + back
		names = append(
			names,
			"postgres://app:"+secret+"@n1:1,n2:2/bank?sslmode=disable",
			"postgres://app:12/"+secret+"@n1:1/bank",
			"postgres://app:"+front+"@n1/bank"+c+"postgres://app:"+back+"@n2/bank",
			"postgres://n1/bank"+c+"password="+front+back,
			"postgres://n1/bank?application_name=x"+c+"password="+front+back,
			"host=n1 user=app"+c+"password="+front+back,
			"host=n1 user='app"+c+"password="+front+back+"'",
			"host=n1 dbname=bank"+c+"password="+front+back,
			"host=n1 options=password="+secret,
			"host=n1 user=app password="+secret,
		)
	}
	accepted := 0
	for _, name := range names {
		hide := func(text string) {
			assert.NotContains(t, text, front, name)
			assert.NotContains(t, text, back, name)
		}
		cfg, err := driver.ParseConfig(name)
		if err != nil {
			hide(fmt.Sprintf("%v %+v %#v", err, err, err))
			continue
		}
		accepted++
		virtualtime.Test(t, func(t *testing.T) {
			var log bytes.Buffer
			cfg.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
			cfg.DialFunc = func(_ context.Context, network, address string) (net.Conn, error) {
				return nil, &net.OpError{Op: "dial", Net: network, Err: fmt.Errorf("%s: %w", address, syscall.ECONNREFUSED)}
			}
			db := sql.OpenDB(driver.NewConnector(cfg))
			_, err := db.Exec("select 1")
			require.Error(t, err)
			explained, _ := driver.ExplainError(err)
			hide(fmt.Sprintf("%v %+v %v %+v", err, err, explained, explained))
			require.NoError(t, db.Close())
			hide(log.String())
		})
	}
	require.NotZero(t, accepted)
	require.Less(t, accepted, len(names))
}
