package hotrow

import (
	"time"

	"github.com/anywriter/anywriter/balancer"
)

// A node may answer some work with nothing but conflicts, and pass its probes. Such a node is
// ejected for that shape of work, as Envoy ejects an outlier.
//
// First attempts conflict in bursts on any node, so their conflicts count only under an exclusive
// permit. Only the commit of a retry ends a streak: a first attempt that commits may be work of
// another kind that begins with the same statement.
const (
	// ejectAfter conflicts in a row eject a node. With their pauses they take half a second, or
	// longer for slow work.
	ejectAfter = 8
	// ejectAgainAfter applies instead once the ejections have reached their full length.
	ejectAgainAfter = 2
	// The first ejection is short, because the cause may have been another program, which
	// the work should meet on one node. Each further one is twice as long, and ends before
	// entryTTL forgets the node.
	minEjection = time.Second
	maxEjection = 8 * time.Second
)

// streak describes the conflicts of one shape on one node, since a retry last committed there.
type streak struct {
	conflicts int           // conflicts counts the conflicts since the last ejection.
	ejection  time.Duration // ejection is the length of the last ejection, or 0.
	until     time.Time     // until is when that ejection ends.
	// tentative is set if the streak began with a commit, until its second ejection. Programs that
	// take a hot row in turns have such streaks, and meet their rival on any other node too. So a
	// conflict there ends the ejection.
	tentative bool
}

// afterConflict returns the streak after another conflict.
func (s streak) afterConflict(now time.Time) streak {
	if now.Before(s.until) {
		return s // the attempt had begun earlier, or had no other node
	}
	s.conflicts++
	if s.conflicts < ejectAfter && (s.ejection < maxEjection || s.conflicts < ejectAgainAfter) {
		return s
	}
	ejection := min(max(2*s.ejection, minEjection), maxEjection)
	return streak{ejection: ejection, until: now.Add(ejection), tentative: s.tentative && s.ejection == 0}
}

// streaksID returns the ID of the entry that has the streaks of a shape.
func streaksID(shape uint64) uint64 { return mix(shape, 2) }

// streaksLocked returns the streaks of a shape, and renews their expiry.
func (r *Registry) streaksLocked(shape uint64, now time.Time) map[int]streak {
	e, _ := r.upsertLocked(streaksID(shape), now)
	if e.streaks == nil {
		e.streaks = make(map[int]streak)
	}
	return e.streaks
}

// extendStreak counts a conflict on the node with the given index.
func (r *Registry) extendStreak(shape uint64, node int, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	streaks := r.streaksLocked(shape, now)
	for other, s := range streaks {
		if other != node && s.tentative {
			s.until = time.Time{}
			streaks[other] = s
		}
	}
	s := streaks[node].afterConflict(now)
	streaks[node] = s
	if now.Before(s.until) {
		r.ejectedNanos.Store(max(r.ejectedNanos.Load(), int64(s.until.Sub(r.createdAt))))
	}
}

// RecordRetryCommit records that the attempt after c has committed on the node with the given
// index.
func (r *Registry) RecordRetryCommit(c *Conflict, node int) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.streaksLocked(c.shape, time.Now())[node] = streak{tentative: true}
}

// AddEjected adds the nodes that are ejected for op to a set of indices. While no node is ejected
// for any work, it costs an atomic load.
func (r *Registry) AddEjected(op *Op, nodes *balancer.Set) {
	if r == nil || op.sql == "" {
		return
	}
	end := r.ejectedNanos.Load()
	if end == 0 {
		return
	}
	now := time.Now()
	if int64(now.Sub(r.createdAt)) >= end {
		r.ejectedNanos.CompareAndSwap(end, 0)
		return
	}
	id := streaksID(op.features().shape)
	r.mu.Lock()
	defer r.mu.Unlock()
	if e := r.findLocked(id, now); e != nil {
		for node, s := range e.streaks {
			if now.Before(s.until) {
				*nodes = nodes.With(node)
			}
		}
	}
}
