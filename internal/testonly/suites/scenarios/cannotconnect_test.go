package scenarios_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

func TestWrongPassword(t *testing.T) {
	s := pgtest.Start(t, pgtest.Options{Password: "right horse"})
	drivertest.CheckGoroutines(t)
	synctest.Test(t, func(t *testing.T) {
		wrong := strings.Replace(s.DSN(), "right", "topsecret", 1)
		require.NotEqual(t, s.DSN(), wrong)
		db := drivertest.OpenDSN(t, wrong)
		for range 3 {
			began := time.Now()
			_, err := db.Exec("select 1")
			var pgErr *pgconn.PgError
			require.ErrorAs(t, err, &pgErr)
			require.Equal(t, "28P01", pgErr.Code)
			require.NotContains(t, err.Error(), "topsecret")
			require.Contains(t, err.Error(), s.Addr())
			require.Less(t, time.Since(began), 10*time.Second, "it doesn't wait for acquire_timeout")
			require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
		}
		require.NoError(t, drivertest.OpenDSN(t, s.DSN()).Ping())
	})
}

func TestNobodyThere(t *testing.T) {
	drivertest.CheckGoroutines(t)
	first, second := pgtest.ReserveAddr(t), pgtest.ReserveAddr(t)
	synctest.Test(t, func(t *testing.T) {
		db := drivertest.OpenDSN(t, "postgres://u:topsecret@"+first+","+second+"/db?sslmode=disable&acquire_timeout=1s")
		began := time.Now()
		_, err := db.Exec("select 1")
		require.ErrorIs(t, err, driver.ErrNoNode)
		require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
		lines := strings.Split(err.Error(), "\n")
		require.Len(t, lines, 3, err.Error())
		require.Contains(t, lines[1], first+":")
		require.Contains(t, lines[2], "refused")
		require.NotContains(t, err.Error(), "topsecret")
		require.Equal(t, time.Second, time.Since(began))
		ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
		defer cancel()
		err = db.PingContext(ctx)
		require.ErrorIs(t, err, driver.ErrNoNode)
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

// A peer that isn't PostgreSQL answers something else, or nothing at all.
func TestStrangePeer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, answer := range map[string]string{"http": "HTTP/1.1 400 Bad Request\r\n\r\n", "silent": ""} {
		t.Run(name, func(t *testing.T) {
			drivertest.CheckGoroutines(t)
			l, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			defer l.Close()
			go func() { // ends when the listener is closed
				for {
					c, err := l.Accept()
					if err != nil {
						return
					}
					if answer != "" {
						_, _ = c.Write([]byte(answer))
						_ = c.Close()
					} else {
						t.Cleanup(func() { c.Close() })
					}
				}
			}()
			dsn := "postgres://u@" + l.Addr().String() + "/db?sslmode=disable"
			if answer == "" { // an answer may take longer on a busy machine
				dsn += "&acquire_timeout=1s"
			}
			db := drivertest.OpenDSN(t, dsn)
			began := time.Now()
			err = db.Ping()
			require.Equal(t, answer == "", errors.Is(err, driver.ErrNoNode), "a wrong answer isn't waited for")
			require.Contains(t, err.Error(), l.Addr().String())
			if answer == "" {
				require.ErrorContains(t, err, "accepted a connection, but not answered yet")
			}
			require.Less(t, time.Since(began), 20*time.Second)
			require.NoError(t, db.Close())
		})
	}
}
