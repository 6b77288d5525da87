package hook

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/transport/dials"
	"github.com/anywriter/anywriter/internal/engine"
)

// at gives a server another name.
func (d *loginServer) at(t *testing.T, host string) *pgx.ConnConfig {
	config := d.config(t)
	config.Host = host
	config.DialFunc = func(context.Context, string, string) (net.Conn, error) {
		ours, theirs := net.Pipe()
		go d.serve(theirs) // ends with its connection
		return ours, nil
	}
	return config
}

// Aurora DSQL refuses an expired token with 08006 too, which elsewhere is a lost
// connection and says nothing about the credential.
func TestRefusedToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dsql, _ := engine.ByName("dsql")
		for _, c := range []struct {
			host      string
			named     *engine.Profile
			refreshed bool
		}{{"abc.dsql.us-east-1.on.aws", nil, true}, {"door", nil, false}, {"door", &dsql, true}} {
			door := &loginServer{letIn: map[string]bool{"second": true}, code: "08006"}
			var told []error
			d := &Connector{Engine: c.named, Before: func(ctx context.Context, config *pgx.ConnConfig) error {
				if told = append(told, LastAuthError(ctx)); len(told) > 1 {
					config.User = "second"
				}
				return nil
			}}
			conn, err := d.Connect(t.Context(), door.at(t, c.host), nil)
			if !c.refreshed {
				require.ErrorContains(t, err, "08006")
				require.Len(t, told, 1)
				continue
			}
			require.NoError(t, err)
			require.NoError(t, conn.Close(t.Context()))
			require.Len(t, told, 2)
			require.ErrorContains(t, told[1], "08006")
		}
	})
}

// Once a login was refused for coming too soon, all dials to the node wait for the
// same time, and then go on; a dial without patience ends with the refusal.
func TestLoginRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &loginServer{letIn: map[string]bool{}, code: codeLoginRateExceeded}
		before := func(context.Context, *pgx.ConnConfig) error { return nil }
		limiter := dials.New(dials.Config{Now: func() int64 { return time.Now().UnixNano() }})
		d := &Connector{Before: before, Limiter: limiter}
		config := server.at(t, "door")
		began := time.Now()
		brief, cancel := context.WithTimeout(t.Context(), throttleDelay/2)
		defer cancel()
		_, err := d.Connect(brief, config, nil)
		require.ErrorContains(t, err, codeLoginRateExceeded)
		require.False(t, d.ShouldRefreshCredential(err))
		require.Len(t, server.asked, 1)

		server.letIn["first"] = true
		var dials sync.WaitGroup
		var mu sync.Mutex
		var ended []time.Duration
		for i := range 8 {
			dials.Go(func() { // ends when it is let in
				held := &WaitTracker{}
				var conn interface{ Close(context.Context) error }
				var err error
				if i%2 == 0 { // the pool's
					config := config.Copy()
					ended, prepared := d.Prepare(t.Context(), config)
					require.NoError(t, prepared)
					conn, err = pgx.ConnectConfig(t.Context(), config)
					err = ended(err)
				} else {
					conn, err = d.Connect(t.Context(), config, held)
					require.Equal(t, time.Now().UnixNano(), held.LastWait().UnixNano(), "it waited for the limit, not for the node")
				}
				require.NoError(t, err)
				mu.Lock()
				defer mu.Unlock()
				ended = append(ended, time.Since(began))
				require.NoError(t, conn.Close(t.Context()))
			})
		}
		dials.Wait()
		for _, took := range ended {
			require.Equal(t, ended[0], took)
			require.GreaterOrEqual(t, took, throttleDelay)
			require.Less(t, took, 2*throttleDelay)
		}
	})
}
