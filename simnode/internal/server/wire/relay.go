package wire

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"time"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/server/relay"
)

// relay leaves an admitted client to another server.
func (c *conn) relay(start *startup) error {
	c.intr.setReadDeadline(time.Time{}) // the server bounds the rest of the login
	ctx := c.intr.enter()
	defer c.intr.leave(true)
	err := c.cfg.Relay(ctx, relay.Client{
		Conn:     c.nc,
		Session:  hook.Session{Node: c.cfg.Node, Client: c.client, User: start.user, Database: cmp.Or(start.database, start.user)},
		In:       io.MultiReader(bytes.NewReader(c.in.buf[c.in.r:c.in.w]), c.ahead),
		Startup:  start.packet,
		Watch:    c.ahead.watch,
		AdminSQL: &c.adminSQL,
		Opened: func(pid uint32, secret []byte, cancel func()) {
			c.cfg.Cancel.enter(pid, secret, cancel)
			c.server.opened(c, pid)
		},
	})
	if cut, ok := errors.AsType[*relay.CutError](err); ok {
		c.disconnect(cut.Mode)
	} else if f := c.intr.terminated(); f != nil {
		return f
	}
	return err
}
