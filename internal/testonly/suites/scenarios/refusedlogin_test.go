package scenarios_test

import (
	"context"
	"database/sql"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
)

// An endpoint of Aurora DSQL that refuses every credential is well, and says so at once.
func TestRefusedForGood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &drivertest.Splitter{Login: func(string) string { return "08006" }}
		t.Cleanup(server.Running.Wait)
		db := drivertest.OpenWith(t, "postgres://u@abc.dsql.us-east-1.on.aws/postgres?sslmode=disable", func(c *driver.Config) { c.DialFunc = server.Dial })
		began := time.Now()
		err := db.Ping()
		require.ErrorContains(t, err, "08006")
		require.Less(t, time.Since(began), 10*time.Second, "it waited for a node that is well")
		require.NotErrorIs(t, err, driver.ErrNoNode)
	})
}

// An expired token at an endpoint of Aurora DSQL, which refuses it with 08006, costs
// no statement: the hook is told and asked for another one.
func TestExpiredToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, dsn := range []string{
			"postgres://u@abc.dsql.us-east-1.on.aws/postgres?sslmode=disable",
			"postgres://u@tunnel/postgres?sslmode=disable&engine=dsql",
		} {
			expiredToken(t, dsn)
		}
	})
}

func expiredToken(t *testing.T, dsn string) {
	t.Helper()
	server := &drivertest.Splitter{Login: func(user string) string {
		if user == "expired" {
			return "08006"
		}
		return ""
	}}
	token := atomic.Pointer[string]{}
	expired, fresh := "expired", "fresh"
	token.Store(&expired)
	db := server.OpenAs(t, dsn, func(c *driver.Config) {
		c.BeforeConnect = func(ctx context.Context, config *pgx.ConnConfig) error {
			if driver.RefusedCredential(ctx) != nil {
				token.Store(&fresh)
			}
			config.User = *token.Load()
			return nil
		}
	})
	_, err := db.Exec("insert a")
	require.NoError(t, err)
	require.Equal(t, []string{"insert a"}, server.Rows())
}

// A server that takes logins only so often (Aurora DSQL, with 53400) is left alone for a
// while by all dials together, also those of a program without hooks.
func TestLoginLimit(t *testing.T) {
	for _, hooked := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var mu sync.Mutex
			var taken, refused, early int
			var last time.Time // when it has refused a login
			began := time.Now()
			server := &drivertest.Splitter{Login: func(string) string {
				mu.Lock()
				defer mu.Unlock()
				if since := time.Since(last); since > 0 && since < 250*time.Millisecond {
					early++
				}
				if taken >= 2+int(time.Since(began)/(100*time.Millisecond)) {
					refused++
					last = time.Now()
					return "53400"
				}
				taken++
				return ""
			}}
			config, err := driver.ParseConfig("postgres://u@abc.dsql.us-east-1.on.aws/postgres?sslmode=disable&acquire_timeout=30s&min_idle=0")
			require.NoError(t, err)
			config.DialFunc = server.Dial
			if hooked {
				config.BeforeConnect = func(context.Context, *pgx.ConnConfig) error { return nil }
			}
			db := sql.OpenDB(driver.NewConnector(config))
			defer server.Running.Wait()
			defer db.Close()
			var load sync.WaitGroup
			for range 12 {
				load.Go(func() { // ends when it has had a connection for a second
					conn, err := db.Conn(t.Context())
					require.NoError(t, err)
					_, err = conn.ExecContext(t.Context(), "insert a")
					require.NoError(t, err)
					time.Sleep(time.Second)
					require.NoError(t, conn.Close())
				})
			}
			load.Wait()
			mu.Lock() // the pool may still be opening a connection
			defer mu.Unlock()
			require.NotZero(t, refused)
			require.Zero(t, early, "logins soon after a refusal")
		})
	}
}
