package drivertest

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
)

// Listening is a driver.Listener that runs until the end of its test.
type Listening struct {
	// events has "connected" for each OnConnect, and the payload of each notification.
	events chan string
	ended  chan struct{}
	err    error
}

// StartListener starts a listener for the channel "news".
func StartListener(ctx context.Context, t *testing.T, db *sql.DB) *Listening {
	l := &Listening{events: make(chan string, 1000), ended: make(chan struct{})}
	listener := &driver.Listener{
		Channels:       []string{"news"},
		OnConnect:      func(context.Context) error { l.events <- "connected"; return nil },
		OnNotification: func(_ context.Context, n *pgconn.Notification) error { l.events <- n.Payload; return nil },
	}
	ctx, cancel := context.WithCancel(ctx)
	go func() { // ends with the test
		defer close(l.ended)
		l.err = listener.Listen(ctx, db)
	}()
	t.Cleanup(func() {
		cancel()
		<-l.ended
	})
	return l
}

// listenerTimeout only ends a test that hangs.
const listenerTimeout = time.Minute

// Next returns the next event: "connected", or a payload.
func (l *Listening) Next(t *testing.T) (event string) {
	t.Helper()
	select {
	case event = <-l.events:
	case <-l.ended:
		require.FailNow(t, "the listener has ended", "%v", l.err)
	case <-time.After(listenerTimeout):
		require.FailNow(t, "the listener is silent")
	}
	return event
}

// Hears checks that a notification of db arrives. If the listener reconnects meanwhile, as it may on a busy
// machine, Hears sends another.
func (l *Listening) Hears(t *testing.T, db *sql.DB, payload string) {
	t.Helper()
	for event := "connected"; event != payload; event = l.Next(t) {
		if event == "connected" {
			_, err := db.ExecContext(driver.WithIdempotent(t.Context()), "select pg_notify('news', $1)", payload)
			require.NoError(t, err)
		}
	}
}

// Err waits for the result of Listen.
func (l *Listening) Err(t *testing.T) error {
	t.Helper()
	select {
	case <-l.ended:
	case <-time.After(listenerTimeout):
		require.FailNow(t, "the listener doesn't end")
	}
	return l.err
}
