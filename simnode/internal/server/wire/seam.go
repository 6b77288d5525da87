package wire

import (
	"errors"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/server/seam"
)

// newTap puts the session of an authenticated client on the seam.
func (c *conn) newTap(start *startup, pid uint32) *seam.Tap {
	who := hook.Session{Node: c.cfg.Node, PID: pid, Client: c.client, User: start.user, Database: start.database}
	for _, p := range start.params {
		if strings.EqualFold(p.Name, "application_name") {
			who.Application = p.Value
		}
	}
	return c.cfg.Seam.Tap(who)
}

// beginCall begins a message that may be a statement, or fail as one.
func (c *conn) beginCall(kind byte) {
	if kind != 'Q' && kind != 'P' && kind != 'B' && kind != 'D' && kind != 'E' {
		return
	}
	if c.call = c.tap.Call(); c.call != nil {
		c.call.Runs = kind == 'Q'
		c.out.call, c.out.tag, c.out.rows = c.call, "", 0
		if kind == 'Q' || kind == 'E' {
			c.out.responseStart = len(c.out.buf)
		}
		c.sess.BeginCall(c.call)
	}
}

// noteSQL notes the text of a Query or a Parse.
func (c *conn) noteSQL(sql string) {
	if c.call != nil {
		c.call.Statement.SQL = sql
	}
}

// endCall ends the message, and tells the seam if it was a statement or has failed.
func (c *conn) endCall(err error) {
	call := c.call
	if call == nil {
		return
	}
	c.call, c.out.call = nil, nil
	call.Runs = call.Runs || err != nil
	c.sess.EndCall()
	if c.out.muted != nil {
		c.out.muted.sealed = true
	}
	if !call.Runs {
		return
	}
	call.Result.Tag, call.Result.Rows, call.Result.Cut = c.out.tag, c.out.rows, c.out.muted != nil
	if copied, ok := strings.CutPrefix(c.out.tag, "COPY "); ok && c.out.rows > 0 { // a header is no row
		call.Result.Rows, _ = strconv.Atoi(copied)
	}
	if err != nil && !errors.Is(err, seam.ErrCut) {
		err = asError(err)
	}
	call.After(err)
}

// cutOff ends the loop with a cut. close carries it out, when the session has released its locks.
func (c *conn) cutOff() error {
	c.cut = true
	return seam.ErrCut
}

// cutConnection cuts the connection of a simulated session.
func (c *conn) cutConnection() {
	if c.out.muted == nil { // the cut is before a statement, or at a commit
		c.out.muted = &muted{sealed: true, keep: c.out.responseStart}
	}
	mode, flush := seam.Ending(c.tap.CutMode(), c.out.muted.within)
	if flush && c.out.flush() != nil {
		mode = hook.CutByReset
	}
	c.disconnect(mode)
}

// disconnect ends the connection in the given mode. It doesn't send buffered output.
func (c *conn) disconnect(mode hook.CutMode) {
	if mode == hook.CutByReset {
		c.kill(true)
		return
	}
	if mode == hook.CutByShutdown {
		fatal, _ := shutdownError().Response().Encode(nil) // it fails only for more than 1 GiB
		_, _ = c.out.w.Write(fatal)                        // the client may have gone
	}
	c.linger()
}

// muted says what a client still gets before its connection is cut.
type muted struct {
	within bool // within lets the beginning of the first result through
	rows   int  // how many more rows of that
	sealed bool // sealed lets only a CopyInResponse through, without which the client would wait for ever
	begun  bool // that result has begun
	keep   int  // how many bytes of the buffer it may get
}

// mute carries out CutAfter or CutWithin for the statement that is about to run.
func (o *output) mute(action hook.Action) {
	if o.muted == nil {
		within := action.Cut == hook.CutWithin
		o.muted = &muted{within: within, sealed: !within, rows: action.Rows, keep: len(o.buf)}
	}
}

// announced notes that the buffer ends with the announcement of a result.
func (o *output) announced() {
	if m := o.muted; m != nil && !m.sealed {
		m.keep, m.begun = len(o.buf), true
	}
}

// counted notes that the buffer ends with a row.
func (o *output) counted() {
	o.rows++
	if m := o.muted; m != nil && !m.sealed {
		if m.sealed = m.rows == 0; !m.sealed {
			m.keep, m.rows = len(o.buf), m.rows-1
		}
	}
}

// completed notes the end of a command.
func (o *output) completed(tag string) {
	o.tag = tag
	if m := o.muted; m != nil && m.begun {
		m.sealed = true
	}
}

// dropHidden drops from the buffer what a muted client may not get.
func (o *output) dropHidden() {
	if m := o.muted; m != nil {
		o.buf = o.buf[:m.keep]
	}
}
