package topology

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/cluster/internal/wire/typeoid"
	"github.com/anywriter/anywriter/internal/engine"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// This file has what the topology does for servers that decide each commit together; see
// engine.Profile.Quorum.

// quorumState is what the sessions have answered to engine.Profile.SessionCheck. It holds until
// the topology is closed, because other sessions may still have the settings.
type quorumState struct {
	// unbalanced is set if all work must go to the one writer.
	unbalanced atomic.Bool
	// staleReads, if not nil, says why a node may lack a commit that another one has confirmed.
	staleReads atomic.Pointer[string]
}

// StaleReads returns why a node of a quorum may lack a commit that another has confirmed, or "".
func (t *Topology) StaleReads() string {
	if why := t.quorum.staleReads.Load(); why != nil {
		return *why
	}
	return ""
}

// SharesLocks reports whether the node's locks are those that other sessions use too. That is false
// only if locks belong to one node, and another node is the one writer.
func (n *Node) SharesLocks() bool {
	return !n.Profile().NodeLocalLocks || n.Serves(nodestate.OneWriter)
}

// checkSession looks at what the login hooks have left on a connection, before its first use. Its
// settings may forbid balancing, and its types may have another server's OIDs.
func (c *Conn) checkSession(ctx context.Context) error {
	t, profile := c.Node.topology, c.Node.Profile()
	if c.sessionChecked || !profile.Quorum {
		return nil
	}
	server := inspectorOf(c.PG)
	err := server.ask("settings", func() error {
		results, err := server.exec(ctx, profile.SessionCheck)
		if row := onlyRow(results, 0); len(row) == 2 {
			t.recordSession(string(row[0]), string(row[1]))
		}
		return err
	})
	if err == nil && t.config.Hooks.After != nil {
		err = server.ask("types", func() error { return typeoid.Correct(ctx, c.PG, c.Pgx.TypeMap()) })
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errSessionEnded, err)
	}
	c.sessionChecked = true
	return nil
}

// recordSession takes the two answers of engine.Profile.SessionCheck.
func (t *Topology) recordSession(needsOneNode, staleReads string) {
	why := needsOneNode
	if staleReads != "" {
		why = staleReads
		t.quorum.staleReads.Store(&staleReads)
	}
	if why == "" {
		return
	}
	first := !t.quorum.unbalanced.Swap(true)
	t.publish() // also if another goroutine is about to: the caller's operation must see the new routes
	if first {
		t.events.Warn("all work goes to one node, because " + why)
	}
}

// isNotOnline reports whether err is the refusal of a server that isn't a working member of its cluster.
func isNotOnline(profile *engine.Profile, err error) bool {
	facts, _ := pgerr.Facts(err)
	return (*sqlstate.Dialect)(&profile.Dialect).IsNotOnline(facts.Message)
}

func (n *Node) isNotOnline(err error) bool { return isNotOnline(n.Profile(), err) }

// offlineResult returns the monitor's view of a probe that was refused with err, because the
// server isn't online.
func (n *Node) offlineResult(err error) error {
	facts, _ := pgerr.Facts(err)
	prefix := n.Profile().Isolated
	isolated := prefix != "" && strings.HasPrefix(facts.Message, prefix)
	if n.state().BrieflyOffline(n.topology.view.Load().states, isolated, time.Now()) {
		return errProbeSkipped
	}
	return notReadyError{err}
}

// notReadyError is a refusal that means the same as 57P03.
type notReadyError struct{ error }

// SQLState returns the code by which the monitor knows a node that isn't ready.
func (notReadyError) SQLState() string { return sqlstate.CannotConnectNow }

// Unwrap returns the server's error.
func (e notReadyError) Unwrap() error { return e.error }
