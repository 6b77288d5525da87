package cluster

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/exchange"
)

// idleSetups has the DB settings of a Pool, which has no handles to keep them, and of the DBs on that Pool. Each
// entry stands for an idle connection of pgxpool, and the next checkout gets the latest, as it would there. It is
// safe for concurrent use.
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
	// commands has the settings with which the checkout began.
	commands *exchange.Setup
	// taken is set if the checkout has got an entry, which may be one without commands.
	taken bool
	// due is set until the checkout of a DB on a Pool uses a connection. database/sql may open a handle and leave it
	// idle, which would keep the settings from the other callers.
	due bool
	// exchangeable is set while the checkout may give its settings back and borrow others. That ends at the moment
	// when pgxpool would have given it a connection.
	exchangeable bool
}

// take returns the latest entry whose settings haven't expired. If the pool has only one connection, all checkouts
// would get it, so the entry also stays in the list.
func (p *idleSetups) take(maxConns int, expired func(settingTerm) bool) (latest handleSetup, found bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.setLocked(slices.DeleteFunc(p.list, func(h handleSetup) bool { return h.commands != nil && expired(h.term) }))
	last := len(p.list) - 1
	if last < 0 {
		return handleSetup{}, false
	}
	latest = p.list[last]
	if maxConns > 1 {
		p.setLocked(slices.Delete(p.list, last, last+1))
	} else {
		p.list[last].term.idleSince = time.Time{}
	}
	return latest, true
}

// put is called at the end of a checkout, with the checkout's loan and its present settings.
func (p *idleSetups) put(maxConns int, loan setupLoan, now handleSetup) {
	entry := handleSetup{commands: now.commands, term: now.term}
	if now.refused {
		entry = handleSetup{}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if maxConns == 1 && entry.commands == loan.commands { // another checkout may have changed them meanwhile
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
func (s *Session) borrowSetup() {
	h, c := &s.handle, s.cluster
	h.loan.due, h.loan.exchangeable = false, true
	if c.idleSetups.nonEmpty.Load() {
		h.setup, h.loan.taken = c.idleSetups.take(c.settings.MaxConnsPerNode, s.hasExpired)
		h.loan.commands = h.setup.commands
	}
}

// returnSetup leaves the DB settings of a released checkout to the Pool's next one.
func (s *Session) returnSetup() {
	h, c := &s.handle, s.cluster
	if h.loan.taken || h.setup.commands != nil {
		c.idleSetups.put(c.settings.MaxConnsPerNode, h.loan, h.setup)
	}
	h.loan, h.setup = setupLoan{}, handleSetup{}
}

// queuedLoan implements [topology.SetupLoan] for a session. If the session kept its settings while it waits, they
// would move to another connection with each checkout.
type queuedLoan Session

// Return implements topology.SetupLoan.
func (q *queuedLoan) Return() {
	(*Session)(q).returnSetup()
	q.handle.loan.due = true
}

// Renew implements topology.SetupLoan.
func (q *queuedLoan) Renew() string {
	(*Session)(q).updateDBSettings()
	return q.handle.setup.commands.Key()
}
