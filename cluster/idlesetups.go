package cluster

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// idleSetups has the DB settings of a Pool, which has no handles to keep them. Each entry stands for an idle
// connection of pgxpool, and the next checkout gets the latest, as it would there. It is safe for concurrent use.
type idleSetups struct {
	// resets counts the calls of Cluster.Reset.
	resets atomic.Uint64
	// nonEmpty is set while list has entries. A Pool without DB settings takes no lock.
	nonEmpty atomic.Bool

	mu sync.Mutex
	// list has the latest entry last. An entry without commands hides the older ones from sequential callers,
	// who would get the connection of their RESET again. The first entry has commands.
	list []handleSetup
}

// setupLoan is what a checkout has got from idleSetups. The zero value is nothing.
type setupLoan struct {
	setup handleSetup
	taken bool
}

// take returns the latest entry whose settings haven't expired. If the pool has only one connection, all checkouts
// would get it, so the entry also stays in the list.
func (p *idleSetups) take(maxConns int, expired func(settingTerm) bool) setupLoan {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.setLocked(slices.DeleteFunc(p.list, func(h handleSetup) bool { return h.commands != nil && expired(h.term) }))
	last := len(p.list) - 1
	if last < 0 {
		return setupLoan{}
	}
	loan := setupLoan{setup: p.list[last], taken: true}
	if maxConns > 1 {
		p.setLocked(slices.Delete(p.list, last, last+1))
	} else {
		p.list[last].term.idleSince = time.Time{}
	}
	return loan
}

// put is called at the end of a checkout, with the result of take and the checkout's present settings.
func (p *idleSetups) put(maxConns int, loan setupLoan, now handleSetup) {
	entry := handleSetup{commands: now.commands, term: now.term}
	if now.refused {
		entry = handleSetup{}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if maxConns == 1 && entry.commands == loan.setup.commands { // another checkout may have changed them meanwhile
		if len(p.list) > 0 {
			p.list[0].beginIdleTime()
		}
		return
	}
	list := append(p.list, entry)
	p.setLocked(list[max(len(list)-maxConns, 0):])
}

func (p *idleSetups) setLocked(list []handleSetup) {
	for len(list) > 0 && list[0].commands == nil {
		list = list[1:]
	}
	p.list = list
	p.nonEmpty.Store(len(list) > 0)
}

// borrowSetup gives a new checkout the DB settings that an earlier call on the Pool has left.
func (k *checkout) borrowSetup() {
	if s := &k.session; s.cluster.idleSetups.nonEmpty.Load() {
		k.loan = s.cluster.idleSetups.take(s.cluster.settings.MaxConnsPerNode, s.hasExpired)
		s.handle.setup = k.loan.setup
	}
}

// returnSetup leaves the DB settings of a released checkout to the Pool's next one.
func (k *checkout) returnSetup() {
	s := &k.session
	if k.loan.taken || s.handle.setup.commands != nil {
		s.cluster.idleSetups.put(s.cluster.settings.MaxConnsPerNode, k.loan, s.handle.setup)
	}
	k.loan, s.handle.setup = setupLoan{}, handleSetup{}
}
