package explore_test

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

const withdraw = "update accounts set balance = balance - 10 where id = 1"

// watchedConn records how the server has ended the connection.
type watchedConn struct {
	net.Conn
	sawEOF, sawReset *atomic.Bool
}

func (c watchedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.sawEOF.CompareAndSwap(false, errors.Is(err, io.EOF))
	c.sawReset.CompareAndSwap(false, errors.Is(err, syscall.ECONNRESET))
	return n, err
}

// resendAfter sends a write again after some ways in which its connection can end, as lib/pq does.
func resendAfter(endings ...string) explore.Program {
	return func(ctx context.Context, c explore.Copy) (string, error) {
		cfg, err := pgconn.ParseConfig(c.URL)
		if err != nil {
			return "", err
		}
		var sawEOF, sawReset atomic.Bool
		cfg.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			return watchedConn{conn, &sawEOF, &sawReset}, err
		}
		conn, err := pgconn.ConnectConfig(ctx, cfg)
		if err != nil {
			return "", err
		}
		defer conn.Close(ctx)
		var ending string
		var pgErr *pgconn.PgError
		switch err = conn.Exec(ctx, withdraw).Close(); {
		case errors.As(err, &pgErr):
			ending = pgErr.Code
		case sawReset.Load():
			ending = "reset"
		case sawEOF.Load():
			ending = "close"
		}
		if slices.Contains(endings, ending) {
			return script(withdraw)(ctx, c)
		}
		return "", err
	}
}

func TestEachEndingOfACutIsTried(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for token, program := range map[string]explore.Program{
		"v1.a-after-b74c1ec5-1":       resendAfter("reset", "close", "57P01"),
		"v2.a-after-b74c1ec5-1-close": resendAfter("close"),
		"v2.a-after-b74c1ec5-1-57P01": resendAfter("57P01"),
	} {
		r := run(t, explore.Config{}, program)
		require.NotNil(t, r.Finding, "%s: %v", token, r)
		require.Equal(t, report.WrittenTwice, r.Finding.Kind)
		require.Equal(t, "v6"+token[2:]+".pg18", r.Finding.Token)
		require.NotNil(t, run(t, explore.Config{Replay: token}, program).Finding)
	}
}

func TestSmallBudgetCoversFaultsAndOrders(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	long := script(withdraw, withdraw, withdraw, withdraw)
	r := run(t, explore.Config{Budget: explore.Budget{Runs: 20}}, long, long)
	require.Equal(t, report.OutOfBudget, r.End)
	require.GreaterOrEqual(t, r.PointsTried, 5)
	require.GreaterOrEqual(t, r.Orders, 5)
	require.Regexp(t, `^No finding in 2\d runs \(\d of 44 failure points, \d orders\); the budget ran out`, r.Summary())
}

func TestSearchWithUnreachedFaultsIsNotComplete(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	r := run(t, explore.Config{}, script(withdraw))
	require.Regexp(t, `\(7 of 7 failure points, 1 order\); the search is complete`, r.Summary())

	var warm atomic.Bool
	cached := func(ctx context.Context, c explore.Copy) (string, error) {
		if warm.Load() {
			return script(withdraw)(ctx, c)
		}
		return script("select from entries", withdraw)(ctx, c)
	}
	r = run(t, explore.Config{Progress: func(p explore.Progress) { warm.Store(p.Phase != "the clean run") }}, cached)
	require.Nil(t, r.Finding)
	require.Equal(t, report.Incomplete, r.End)
	require.Contains(t, r.Summary(), "7 of 12 failure points")
	require.NotContains(t, r.Summary(), "complete")
	require.Contains(t, r.Notes[0], "5 faults didn't reach their statement")
}

func TestReportedRunHasLocations(t *testing.T) {
	require.Contains(t, run(t, explore.Config{}, twice(script(withdraw))).String(), "explore_test.go:")
}

func TestNoConflictWithoutATable(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for sql, want := range map[string]bool{
		"select version()": false,
		"select 1 from pg_catalog.pg_type t join pg_namespace n on typnamespace = n.oid limit 1": false,
		"select 1 from information_schema.tables limit 1":                                        false,
		"select 1 from pg_type, accounts limit 1":                                                true,
		"select (select min(id) from accounts) from pg_type limit 1":                             true,
		"table accounts":                  true,
		"select pg_advisory_xact_lock(1)": true,
	} {
		conflicts := false
		run(t, explore.Config{}, mapError(script(sql), func(err error) error {
			conflicts = conflicts || strings.Contains(err.Error(), "40001")
			return err
		}))
		require.Equal(t, want, conflicts, sql)
	}
}
