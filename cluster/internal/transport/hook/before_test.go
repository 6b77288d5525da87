package hook

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

func parse(t *testing.T, dsn string) *pgx.ConnConfig {
	config, err := pgx.ParseConfig(dsn)
	require.NoError(t, err)
	return config
}

// prepare returns the configuration of a login after a hook's change.
func prepare(t *testing.T, config *pgx.ConnConfig, change func(*pgx.ConnConfig)) error {
	c := Connector{Before: func(_ context.Context, c *pgx.ConnConfig) error {
		change(c)
		return nil
	}}
	_, err := c.Prepare(t.Context(), config)
	return err
}

// describeAttempts lists the hosts of a login in their order, each with the name that it expects by TLS.
func describeAttempts(c *pgx.ConnConfig) string {
	var attempts []string
	for _, a := range append([]*pgconn.FallbackConfig{{Host: c.Host, TLSConfig: c.TLSConfig}}, c.Fallbacks...) {
		if a.TLSConfig != nil {
			attempts = append(attempts, a.Host+"+tls:"+a.TLSConfig.ServerName)
		} else {
			attempts = append(attempts, a.Host)
		}
	}
	return strings.Join(attempts, " ")
}

func TestAttemptsAfterBefore(t *testing.T) {
	type change = func(*pgx.ConnConfig)
	parsing := func(dsn string) change { return func(c *pgx.ConnConfig) { *c = *parse(t, dsn) } }
	moving := func(c *pgx.ConnConfig) { c.Host = "x" }
	verifying := func(c *pgx.ConnConfig) { c.TLSConfig, c.Fallbacks = &tls.Config{ServerName: "hook"}, nil }
	both := func(a, b change) change { return func(c *pgx.ConnConfig) { a(c); b(c) } }
	const prefer, allow, verify = "host=b sslmode=prefer", "host=b sslmode=allow", "host=b sslmode=verify-full"
	const refused = ""
	for name, c := range map[string]struct {
		dsn    string
		change change
		want   string
	}{
		"no change":                 {prefer, func(*pgx.ConnConfig) {}, "b+tls:b b"},
		"TLS only":                  {prefer, verifying, "b+tls:hook"},
		"TLS only, another host":    {prefer, both(verifying, moving), refused},
		"another host":              {prefer, moving, refused},
		"another host, allow":       {allow, moving, refused},
		"another host in a copy":    {prefer, both(parsing(prefer), moving), refused},
		"another fallback":          {prefer, func(c *pgx.ConnConfig) { c.Fallbacks[0].Host = "x" }, "b+tls:b"},
		"another host everywhere":   {prefer, func(c *pgx.ConnConfig) { c.Host, c.Fallbacks[0].Host = "x", "x" }, refused},
		"a list":                    {prefer, parsing("host=a,b,c sslmode=prefer"), "b+tls:b b"},
		"a stricter list":           {prefer, parsing("host=a,b,c sslmode=verify-full"), "b+tls:b"},
		"a stricter list, allow":    {allow, parsing("host=a,b,c sslmode=verify-full"), "b+tls:b"},
		"a list with a socket":      {prefer, parsing("host=/run,b sslmode=verify-full"), "b+tls:b"},
		"a socket in a list":        {"host=/run", parsing("host=a,/run sslmode=verify-full"), "/run"},
		"a list without the node":   {prefer, parsing("host=x,y sslmode=prefer"), refused},
		"a tunnel without TLS":      {verify, parsing("host=x sslmode=disable"), refused},
		"a tunnel by a socket":      {verify, parsing("host=/run sslmode=verify-full"), refused},
		"a laxer other host":        {verify, parsing("host=x sslmode=prefer"), refused},
		"no TLS for the node":       {verify, parsing("host=b sslmode=disable"), "b"},
		"a nil fallback":            {prefer, func(c *pgx.ConnConfig) { c.Fallbacks[0] = nil }, "b+tls:b"},
		"a node with several hosts": {"host=b,c sslmode=require", func(*pgx.ConnConfig) {}, "b+tls:b c+tls:c"},
	} {
		t.Run(name, func(t *testing.T) {
			config := parse(t, c.dsn)
			err := prepare(t, config, c.change)
			if c.want == refused {
				require.ErrorIs(t, err, errOtherAddress)
				return
			}
			require.NoError(t, err)
			require.Equal(t, c.want, describeAttempts(config))
		})
	}
}

func TestBeforeCannotRemoveTheLoginTimeout(t *testing.T) {
	config := parse(t, "host=b connect_timeout=7")
	require.NoError(t, prepare(t, config, func(c *pgx.ConnConfig) { *c = *parse(t, "host=b") }))
	require.Equal(t, 7*time.Second, config.ConnectTimeout)
}

// pgx would panic, on a goroutine of the driver.
func TestBeforeLeavesAStructLiteral(t *testing.T) {
	for name, change := range map[string]func(*pgx.ConnConfig){
		"of pgx":    func(c *pgx.ConnConfig) { *c = pgx.ConnConfig{Config: c.Config} },
		"of pgconn": func(c *pgx.ConnConfig) { c.Config = pgconn.Config{Host: c.Host, Port: c.Port} },
	} {
		err := prepare(t, parse(t, "host=b"), change)
		require.ErrorAs(t, err, new(*Error), name)
		require.ErrorContains(t, err, "ParseConfig", name)
	}
}

func TestSlowBeforeIsCalledAgain(t *testing.T) {
	const hangs = time.Hour
	// response is how long a call takes, and how it ends.
	type response struct {
		after time.Duration
		err   error
	}
	sealed := errors.New("sealed")
	for name, c := range map[string]struct {
		// responses has one element for each call that must be made.
		responses []response
		took      time.Duration
		// password is that of the call that counts, or "" after an error.
		password string
	}{
		"a quick call":             {[]response{{time.Second, nil}}, time.Second, "call 0"},
		"a quick failure":          {[]response{{time.Second, sealed}}, time.Second, ""},
		"the first hangs":          {[]response{{hangs, nil}, {time.Second, nil}}, 11 * time.Second, "call 1"},
		"two hang":                 {[]response{{hangs, nil}, {hangs, nil}, {0, nil}}, 20 * time.Second, "call 2"},
		"each takes twelve":        {[]response{{12 * time.Second, nil}, {12 * time.Second, nil}}, 12 * time.Second, "call 0"},
		"only the second fails":    {[]response{{15 * time.Second, nil}, {0, sealed}}, 15 * time.Second, "call 0"},
		"the first fails late":     {[]response{{12 * time.Second, sealed}, {hangs, nil}}, 12 * time.Second, ""},
		"all hang until a timeout": {[]response{{hangs, nil}, {hangs, nil}, {hangs, nil}}, 25 * time.Second, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var calls atomic.Int64
				connector := Connector{Timeout: 25 * time.Second}
				connector.Before = func(ctx context.Context, config *pgx.ConnConfig) error {
					call := calls.Add(1) - 1
					config.Password += fmt.Sprint("call ", call)
					select {
					case <-time.After(c.responses[call].after):
						return c.responses[call].err
					case <-ctx.Done():
						return ctx.Err()
					}
				}
				config, began := parse(t, "host=b password=''"), time.Now()
				_, err := connector.Prepare(t.Context(), config)
				require.Equal(t, c.took, time.Since(began))
				require.Len(t, c.responses, int(calls.Load()))
				if c.password == "" {
					require.ErrorIs(t, err, cmp.Or(c.responses[0].err, context.DeadlineExceeded))
					return
				}
				require.NoError(t, err)
				require.Equal(t, c.password, config.Password)
			})
		})
	}
}

// A slow service of tokens must not get twice the load.
func TestLoginsShareOneExtraCall(t *testing.T) {
	const logins, callTime = 8, 25 * time.Second
	synctest.Test(t, func(t *testing.T) {
		var running atomic.Int64
		connector := Connector{Timeout: time.Minute, Before: func(ctx context.Context, _ *pgx.ConnConfig) error {
			running.Add(1)
			defer running.Add(-1)
			select {
			case <-time.After(callTime):
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}}
		errs := make([]error, logins)
		var prepared sync.WaitGroup
		defer prepared.Wait()
		for i := range errs {
			config := parse(t, "host=b")
			prepared.Go(func() { _, errs[i] = connector.Prepare(t.Context(), config) }) // ends after callTime
		}
		for range 2 {
			virtualtime.Sleep(11 * time.Second)
			require.EqualValues(t, logins+1, running.Load())
		}
		prepared.Wait()
		require.NoError(t, errors.Join(errs...))
	})
}

func TestBeforeEndsItsGoroutine(t *testing.T) {
	connector := Connector{Timeout: time.Minute, Before: func(context.Context, *pgx.ConnConfig) error {
		runtime.Goexit()
		return nil
	}}
	errs, config := make(chan error, 1), parse(t, "host=b")
	go func() { // ends with the hook
		defer close(errs)
		_, err := connector.Prepare(t.Context(), config)
		errs <- err
	}()
	require.ErrorContains(t, <-errs, "runtime.Goexit")
}
