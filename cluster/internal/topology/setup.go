package topology

import (
	"context"
	"errors"
)

// reset undoes the changes to the connection's server session, and has the application set up
// again what it sets up on every connection. After false the caller must close the connection.
func (c *Conn) reset(ctx, hookCtx context.Context) (clean bool) {
	c.Setup, c.SetupSetsReadOnly = "", false
	c.sessionChecked = c.sessionChecked && c.Node.topology.config.Hooks.After == nil
	return c.Attachment.Reset(ctx) == nil && c.Node.pool.connector.Rerun(hookCtx, c.Pgx) == nil
}

// removeSetup resets an idle connection for a caller that must not get the settings of its Setup.
// After false the caller must close the connection.
func (c *Conn) removeSetup(ctx context.Context) (clean bool) {
	t := c.Node.topology
	hookCtx, cancel := context.WithCancel(t.Context()) // the hooks don't get the caller's values
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	resetCtx, cancelReset := context.WithTimeout(hookCtx, resetTimeout+c.Node.RoundTrips(QueryRoundTrips))
	defer cancelReset()
	done := make(chan struct{})
	// Ends with the contexts. A hook that calls runtime.Goexit must not end the caller's goroutine.
	started := t.tasks.start(func() {
		defer close(done)
		clean = c.reset(resetCtx, hookCtx)
	})
	if started {
		<-done
	}
	return clean
}

var errSetupStays = errors.New("the settings of another handle couldn't be removed from the connection")

// AdaptSetup resets a connection that hasn't come from Acquire, unless a Request with that Setup would
// accept it. After an error the connection is closed.
func (c *Conn) AdaptSetup(ctx context.Context, setup string) error {
	if r := (connRequest{setup: setup}); r.acceptsSetup(c) || c.removeSetup(ctx) {
		return nil
	}
	c.Destroy()
	return errSetupStays
}

// RecheckSession is called when the connection has got settings that other connections will get
// too. Like those of a login hook, they may forbid balancing.
func (c *Conn) RecheckSession(ctx context.Context) error {
	c.sessionChecked = false
	return c.checkSession(ctx)
}
