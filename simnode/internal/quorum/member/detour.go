package member

import (
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
)

// A peer that is cut off from this node but not from the storage keeps its lease. Every
// commit here would wait for that lease, because the peer's Applied never comes. So two nodes
// of which one doesn't hear the other send their Applied by way of the storage nodes too.

// silent reports whether three heartbeats of a peer are missing. That is noticed before the
// first commit has waited for a lease.
func (t *Tracker) silent(p *peer, now time.Duration) bool {
	return now > p.heardAt+3*t.cfg.Heartbeat
}

// Detours returns this node's Applied for each peer that needs it by way of the storage. With
// probe, also for the silent peers that have not answered that way.
func (t *Tracker) Detours(now time.Duration, probe bool) []message.Forward {
	var out []message.Forward
	for i := range t.peers {
		p := &t.peers[i]
		deaf := t.silent(p, now)
		lives := p.released == 0 || len(p.fences) > 0
		if now < p.detourUntil || probe && deaf && lives && now > t.startedAt+3*t.cfg.Heartbeat {
			out = append(out, message.Forward{To: p.id, Deaf: deaf, Applied: t.Heartbeat()})
		}
	}
	return out
}

// Bypassed reports whether a detour is in use. The node then waits for records at the head,
// which makes up for the longer way of its Applied.
func (t *Tracker) Bypassed(now time.Duration) bool {
	return slices.ContainsFunc(t.peers, func(p peer) bool { return now < p.detourUntil })
}

// Forwarded takes in a peer's Applied that has come by way of the storage.
func (t *Tracker) Forwarded(f message.Forward, now time.Duration) {
	t.PeerApplied(f.Applied)
	if p := t.peer(f.Applied.Node); p != nil && (f.Deaf || t.silent(p, now)) {
		p.detourUntil = now + 3*t.cfg.Heartbeat
	}
}
