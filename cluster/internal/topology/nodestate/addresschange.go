package nodestate

import (
	"errors"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/topology/role"
)

// One address may lead to several servers in turn, as a proxy or a DNS name does after a
// failover. A node has the role of its prober's server. This file decides about connections
// that lead to another server, and moves the node if that server is the better one.

// promotionMemory is how long an address that has led to a promoted server isn't followed back
// to an older timeline. It outlasts DNS caches; later the older server may be back on purpose.
const promotionMemory = time.Minute

// These errors reject a new connection whose server must not get the node's work.
var (
	ErrNotWriter  = errors.New("the address now leads to a server that takes no writes")
	ErrOldPrimary = errors.New("the address now leads to an old primary, and has led to a promoted server before")
	// ErrDiverted stands for the mismatch in Facts.Diverted.
	ErrDiverted = errors.New("the address now leads to another cluster")
)

// addressHistory is what is remembered about the servers behind a node's address.
type addressHistory struct {
	// cluster is the latest identity that has named a cluster.
	cluster Identity
	// newest is the writer with the highest timeline, which was last seen at newestAt.
	newest   role.Claim
	newestAt time.Time
	// rivalAt is when a second writer was seen, while the prober's server was rivalOf.
	rivalOf string
	rivalAt time.Time
	// lostProbeAt is when the first of the latest unanswered probes was sent to lostProbeServer.
	lostProbeServer string
	lostProbeAt     time.Time
	// stranded is set if the pool was empty when a new connection last led to a standby.
	stranded bool
}

// isPrimary reports whether a server can commit, if only when a transaction overrides its default.
func isPrimary(c role.Claim) bool { return c.Role == role.Writer || c.Reason == role.ReasonDefault }

// HasServer reports whether id equals the identity of the node's server, in its empty fields too.
// If the host name has several servers, it reports true for any identity.
func (s *State) HasServer(id Identity) bool { return id == s.Identity || s.OneOfMany }

// BehindPromoted reports whether a primary is on an older timeline than one to which the node's
// address has led recently.
func (s *State) BehindPromoted(c role.Claim, now time.Time) bool {
	newest := s.address.newest
	return isPrimary(c) && c.Timeline != 0 && c.System == newest.System && c.Timeline < newest.Timeline &&
		now.Sub(s.address.newestAt) < promotionMemory
}

// rememberWriter records the timeline of a writer. It reports false if the writer is behind a
// promoted server.
func (s *State) rememberWriter(c role.Claim, now time.Time) bool {
	if s.BehindPromoted(c, now) {
		return false
	}
	if isPrimary(c) && c.Timeline != 0 && c.System != "" {
		s.address.newest, s.address.newestAt = c, now
	}
	return true
}

// Diversion returns the mismatch between a node's server and the server of a new connection.
func Diversion(s *State, found Identity) Mismatch {
	return Mismatch{NodeA: s.Addr, ClusterA: s.Identity.Cluster, NodeB: s.Addr + " on new connections", ClusterB: found.Cluster}
}

// ServerSeen says which server a new connection leads to. Effects.Reject and Effects.Move have
// the verdict.
type ServerSeen struct {
	Identity Identity
	// Claim is the zero value if the server is the prober's, or if the engine has no standbys.
	Claim role.Claim
	// Mixed is set if the nodes may belong to different clusters.
	Mixed bool
	// WriterMissing is set if no node takes writes on new connections.
	WriterMissing bool
	// PoolEmpty is set if the node has no open connection for operations.
	PoolEmpty bool
	// ProberConnected is set if the prober has a connection.
	ProberConnected bool
	// HasAlias is set if another address leads to the prober's server.
	HasAlias bool
}

func (e ServerSeen) apply(s *State, now time.Time) Effects {
	ours, theirs, writer := s.Claim, e.Claim, s.Role.Role == role.Writer
	other, stranded := e.Identity != s.Identity && e.Identity != Identity{}, s.address.stranded
	move := Effects{Move: true, ResetPool: true, ProbeNow: true}
	s.Diverted, s.address.stranded = Mismatch{}, false
	switch {
	case other && e.PoolEmpty && !e.ProberConnected: // nothing is left of the former server
		return Effects{Move: true}
	case e.Identity.Foreign(s.Identity) && !e.Mixed:
		s.Diverted, s.DivertedAt = Diversion(s, e.Identity), now
		return Effects{Reject: ErrDiverted}
	case theirs.Role == role.Unknown:
	case writer && ours.Supersedes(theirs), !s.rememberWriter(theirs, now):
		return Effects{Reject: ErrOldPrimary}
	case writer && theirs.Role != role.Writer, s.Overridable && !isPrimary(theirs):
		// The open connections stay in use. The node follows the address only if it has none
		// for the second time, or if its server remains available under another address.
		if e.PoolEmpty && stranded || e.HasAlias {
			return move
		}
		s.address.stranded = stranded || e.PoolEmpty
		return Effects{Reject: ErrNotWriter}
	case !writer && theirs.Role == role.Writer && e.WriterMissing, writer && theirs.Supersedes(ours):
		return move
	case writer && other && theirs.Timeline == ours.Timeline && s.address.rivalAt.IsZero():
		s.address.rivalOf, s.address.rivalAt = s.Identity.Server, now
	}
	return Effects{}
}

// followAddress compares the answer to a probe with what is known about the address.
func (s *State) followAddress(claim role.Claim, sentAt time.Time) (effects Effects) {
	switch a := &s.address; {
	case a.rivalAt.IsZero():
	case a.rivalOf != s.Identity.Server || claim.Role != role.Writer: // a restart or a failover
		a.rivalAt, s.MultipleWriters = time.Time{}, false
	case sentAt.After(a.rivalAt):
		s.MultipleWriters = true
	}
	// Whatever the old primary still commits is lost. A pooler moves its connections itself.
	if claim.Supersedes(s.Claim) && claim.RunID != s.Claim.RunID && !s.OneOfMany && !s.Pooler {
		effects.Abort, effects.SpareLogins = "the address leads to a promoted server", true
	}
	return effects
}

// leaveFrozenServer is called after a successful probe. If an address moves soon after its server
// has frozen, new connections are answered and the node is never declared down. The connections
// that have been silent since the lost probe must be closed nevertheless. A pooler is exempt: its
// probes may have queued, and it may have several servers.
func (s *State) leaveFrozenServer() (effects Effects) {
	a, server := &s.address, s.Identity.Server
	moved := server != a.lostProbeServer && server != "" && a.lostProbeServer != ""
	if !a.lostProbeAt.IsZero() && moved && !s.Pooler {
		effects = Effects{Abort: reasonMoved, SilentSince: a.lostProbeAt}
	}
	a.lostProbeAt = time.Time{}
	return effects
}
