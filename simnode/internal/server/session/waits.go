package session

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/cache/advisory"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
)

// Locks returns what the sessions of the nodes of one cluster wait for and hold. It leaves out a
// wait that no session causes, such as one for a commit whose outcome is unknown: that ends by itself.
func Locks(nodes []*Factory) hook.Locks {
	out := hook.Locks{Waiting: map[uint32][]uint32{}, Advisory: map[uint32]int{}}
	var seen []*lock.Manager
	for _, f := range nodes {
		if wide := f.cfg.Locks.Wide(); !slices.Contains(seen, wide) { // a standby has its own
			seen = append(seen, wide)
			addClaims(&out, wide)
		}
	}
	if len(nodes) > 0 {
		nodes[0].cfg.Occupancy.Waits(out.Waiting)
	}
	return out
}

func addClaims(to *hook.Locks, table *lock.Manager) {
	type holding struct {
		lock.Target
		pid uint32
	}
	counted := map[holding]bool{} // a session may have a lock both for itself and for its transaction
	for _, c := range table.Claims(func(key string) lock.Target {
		target, _ := advisory.Target(key)
		return target
	}) {
		blockers := slices.DeleteFunc(c.Blockers, func(pid uint32) bool { return pid == 0 })
		switch h := (holding{c.Target, c.PID}); {
		case c.PID == 0:
		case len(blockers) > 0:
			to.Waiting[c.PID] = blockers
		case !c.Waiting && !counted[h]:
			counted[h] = true
			to.Advisory[c.PID]++
		}
	}
}
