package wire

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
)

// listen waits for the header of the next message and passes on the notifications that
// come meanwhile.
func (c *conn) listen() error {
	for {
		c.intr.rest(true)
		// A notification that came before the line above didn't wake this goroutine.
		if err := errors.Join(c.notifications(c.intr.base), c.out.flush()); err != nil {
			return err
		}
		err := c.in.await()
		woken := c.intr.rest(false)
		if woken {
			c.intr.setReadDeadline(time.Time{})
			c.bound()
		}
		if !woken || !errors.Is(err, os.ErrDeadlineExceeded) {
			return nil // the next read returns the same error
		}
	}
}

// notifications sends the notifications that the client may get now.
func (c *conn) notifications(ctx context.Context) error {
	list, err := c.sess.Notifications(ctx)
	if err != nil {
		return fatal(err)
	}
	for _, n := range list {
		c.out.send(&pgproto3.NotificationResponse{PID: n.PID, Channel: n.Channel, Payload: n.Payload})
	}
	return nil
}
