package seam

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"time"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// Call is one message of a client, on its way through the sets that were in force when it came.
// The caller fills in the Statement and the Result as it learns them.
type Call struct {
	Statement hook.Statement
	Result    hook.Result
	// Runs is set if the message is a statement. Any other message counts as one only if it fails.
	Runs bool

	tap  *Tap
	sets *sets
	// sampleClosed is set when a second result has begun.
	sampleClosed bool
}

// Call begins a message. Without a set it returns nil, at the cost of one atomic load.
func (t *Tap) Call() *Call {
	now := t.load()
	if now == nil {
		return nil
	}
	return &Call{Statement: hook.Statement{Session: t.session}, tap: t, sets: now}
}

// HasArriveHook reports whether Arrive calls anything.
func (c *Call) HasArriveHook() bool { return c.sets.arrive }

// HasBeforeHook reports whether Before calls anything.
func (c *Call) HasBeforeHook() bool { return c.sets.before }

// Arrive tells that a Parse, Bind or Query has come. The error is the cause of ctx.
func (c *Call) Arrive(ctx context.Context) error {
	if !c.sets.arrive {
		return nil
	}
	for _, s := range c.sets.all {
		if s.Arrive != nil {
			s.Arrive(ctx, c.Statement.Session, c.Statement.SQL)
		}
	}
	return context.Cause(ctx)
}

// Before asks what happens to the statement, and waits for the delay. The error ends the statement
// instead of running it: ErrCut, the cause of ctx, or what the client gets. The caller carries out
// AsOf, CutAfter and CutWithin, and these two cuts also after an error.
func (c *Call) Before(ctx context.Context) (action hook.Action, err error) {
	if !c.sets.before {
		return action, nil
	}
	for _, s := range c.sets.all {
		if s.Before != nil {
			merge(&action, s.Before(ctx, c.Statement))
		}
	}
	if action.Cut > hook.CutBefore {
		c.tap.markCut(action)
	}
	return action, c.tap.apply(ctx, action)
}

// After tells how the statement has ended. err, if not nil, takes the place of Result's tag.
func (c *Call) After(err error) {
	if err != nil && !errors.Is(err, ErrCut) {
		c.Result.Code, c.Result.Message = describe(err)
	}
	if err != nil || c.Result.Code != "" {
		c.Result.Tag = ""
	}
	c.Result.Cut = c.Result.Cut || errors.Is(err, ErrCut)
	c.tap.unanswered = true
	for _, s := range c.sets.all {
		if s.After != nil {
			s.After(c.Statement, c.resultFor(s))
		}
	}
}

// EndsCopy reports whether a CopyData message has the trailer of the binary format, and so no row.
func EndsCopy(data []byte) bool { return string(data) == "\xff\xff" }

// Ending returns the mode in which a cut ends the connection, and whether the client first gets the
// buffered responses that the cut doesn't hide. within is set for CutWithin, which never resets: a
// reset would drop the rows in transit. PostgreSQL flushes its buffer with a FATAL error, and a
// driver may conclude from a missing BindComplete that its statement hasn't run.
func Ending(asked hook.CutMode, within bool) (mode hook.CutMode, flush bool) {
	if within && asked == hook.CutByReset {
		return hook.CutByClose, true
	}
	return asked, within || asked == hook.CutByShutdown
}

// merge adds the answer of a set to those of the earlier ones.
func merge(all *hook.Action, next hook.Action) {
	all.Delay += max(next.Delay, 0)
	all.Code, all.AsOf = cmp.Or(all.Code, next.Code), cmp.Or(all.AsOf, next.AsOf)
	if all.Cut == hook.NoCut && next.Cut <= hook.CutWithin {
		all.Cut, all.CutMode, all.Rows = next.Cut, next.CutMode, max(next.Rows, 0)
	}
}

// apply waits for an action's delay, and returns the error that takes the place of the statement
// or the commit.
func (t *Tap) apply(ctx context.Context, action hook.Action) error {
	if action.Delay > 0 {
		timer := time.NewTimer(action.Delay)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-ctx.Done():
		}
	}
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case action.Cut == hook.CutBefore:
		t.markCut(action)
		return ErrCut
	case action.Code == "":
		return nil
	}
	return t.faultError(action.Code)
}

// faultError returns the error that the client gets for the code of an Action.
func (t *Tap) faultError(code string) *sqlerr.Error {
	if t.hub.FaultError != nil {
		if err := t.hub.FaultError(code); err != nil {
			return err
		}
	}
	switch {
	case !IsErrorCode(code):
		return sqlerr.New("XX000", "a hook has answered with the SQLSTATE %q: want the code of an error, five digits or capital letters", code)
	case code[:4] == "57P0":
		return sqlerr.Fatal(code, "a simulated fault has ended the session")
	default:
		return sqlerr.New(code, "a simulated fault has ended the statement")
	}
}

var sqlState = regexp.MustCompile(`^[0-9A-Z]{5}$`)

// IsErrorCode reports whether a text is the SQLSTATE of an error.
func IsErrorCode(code string) bool { return sqlState.MatchString(code) && code[:2] != "00" }
