package topology

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/transport/logins"
)

// A server that is gone will be empty when it is back. Other failed logins say nothing about its room.
func TestServerThatIsGoneIsNotFull(t *testing.T) {
	type poolDial struct{}
	for name, c := range map[string]struct {
		dialErr error // nil means that the server hangs up during the login
		full    bool
	}{
		"closed port":      {syscall.ECONNREFUSED, false},
		"hang-up":          {nil, false},
		"DialFunc's error": {errors.New("no tunnel"), true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				top := open(t, "postgres://u@127.0.0.1/db?sslmode=disable&min_idle=0", func(ctx context.Context, _, _ string) (net.Conn, error) {
					if ctx.Value(poolDial{}) == nil { // the prober would declare the node down first
						<-ctx.Done()
						return nil, ctx.Err()
					}
					if c.dialErr != nil {
						return nil, c.dialErr
					}
					client, server := net.Pipe()
					go func() { // ends when the client has sent its first message, or has closed
						_, _ = server.Read(make([]byte, 1024))
						_ = server.Close()
					}()
					return client, nil
				})
				defer top.Close()
				pool := &top.Members()[0].pool
				require.True(t, pool.limiter.RecordConnect(top.clock.Nanos(), &pgconn.PgError{Severity: "FATAL", Code: "53300"}))
				pool.limiter.Record(logins.ConnOffered{})

				_, err := pool.Acquire(context.WithValue(t.Context(), poolDial{}, true), top.clock.Nanos(), false)
				require.ErrorIs(t, err, cmp.Or(c.dialErr, io.ErrUnexpectedEOF))
				require.Equal(t, c.full, pool.limiter.ServerFull())
			})
		})
	}
}

// The error of a search has a pooler's refusal if the wait for that session began after the search.
func TestUnavailableNamesPoolerRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		top := open(t, "postgres://u@127.0.0.1:1,127.0.0.1:2/db?sslmode=disable", func(ctx context.Context, _, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})
		defer top.Close()
		refusal := &pgconn.PgError{Severity: "FATAL", Code: "08P01", Message: "query_wait_timeout"}
		top.Members()[1].pool.recordSession(7, refusal)
		unavailable := func(seq uint64) (e *UnavailableError) {
			s := search{topology: top, seq: seq, beganAt: top.clock.Nanos()}
			s.beginRound(s.beganAt)
			require.ErrorAs(t, s.unavailable(t.Context()), &e)
			return e
		}

		e := unavailable(7)
		require.ErrorIs(t, e, refusal)
		require.NotContains(t, e.Nodes[0].Reason, "pooler")
		require.Regexp(t, "; its pooler has no server connection: .*query_wait_timeout", e.Nodes[1].Reason)

		e = unavailable(8)
		require.NotErrorIs(t, e, refusal)
		require.NotContains(t, e.Nodes[1].Reason, "pooler")
	})
}
