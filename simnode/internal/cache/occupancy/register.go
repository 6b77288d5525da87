package occupancy

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
)

// Register has the sessions by the names of their databases, which don't change while there are
// any. The zero value is ready. It is safe for concurrent use.
type Register struct {
	mu     sync.Mutex
	names  map[string]*place
	latest txlog.LSN // the highest of place.changed
	// forgotten has the highest LSNs of the names that were dropped. A new place begins with them.
	forgotten marks
	sweepAt   int           // so many names make forget look at them
	news      chan struct{} // closed when an occupant leaves or releases; nil while none waits
	// waiting tells for each occupant in outwait which others it waits for.
	waiting map[*Occupant]func() []*Occupant
}

// place is one name.
type place struct {
	occupants map[*Occupant]struct{}
	reserver  *Occupant
	marks
}

// marks are what a name remembers: changed includes what all reservers have committed, left
// what all former occupants have.
type marks struct{ changed, left txlog.LSN }

// keptNames is how many unused names are remembered. A login to an older one waits until its node
// has applied what happened to all forgotten names, which only a node far behind notices.
const keptNames = 512

// Occupant is one session. Role and End may be used by any goroutine, the methods by one at a time.
type Occupant struct {
	// Role is the one that has logged in.
	Role string
	// End tells the session to end, and doesn't wait for it.
	End func()
	// PID names the session in Register.Waits.
	PID uint32
	// OnWait, if not nil, is called when Reserve or AwaitAlone has begun to wait.
	OnWait func()

	register *Register
	name     string
	reserved []string
}

// Waits adds the occupants that wait for others to a map, by their PIDs.
func (r *Register) Waits(to map[uint32][]uint32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for o, blockers := range r.waiting {
		var pids []uint32
		for _, other := range blockers() {
			pids = append(pids, other.PID)
		}
		if slices.Sort(pids); pids != nil {
			to[o.PID] = slices.Compact(pids)
		}
	}
}

// outwait waits until blockers returns none, and then calls do. Both run under the mutex. The error
// is context.Cause(ctx).
func (o *Occupant) outwait(ctx context.Context, blockers func() []*Occupant, do func()) error {
	r := o.register
	r.mu.Lock()
	if r.waiting == nil {
		r.waiting = map[*Occupant]func() []*Occupant{}
	}
	r.waiting[o] = blockers
	r.mu.Unlock()
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.waiting, o)
	}()
	return r.await(ctx, o.OnWait, func() bool {
		if len(blockers()) > 0 {
			return false
		}
		do()
		return true
	})
}

// await calls done under the mutex until it returns true, and waits, if that isn't nil, before each
// wait. The error is context.Cause(ctx).
func (r *Register) await(ctx context.Context, waits func(), done func() bool) error {
	for {
		r.mu.Lock()
		if done() {
			r.mu.Unlock()
			return nil
		}
		if r.news == nil {
			r.news = make(chan struct{})
		}
		news := r.news
		r.mu.Unlock()
		if waits != nil {
			waits()
		}
		select {
		case <-news:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// place finds or makes the place of a name; mu is held.
func (r *Register) place(name string) *place {
	if r.names[name] == nil {
		if r.names == nil {
			r.names = map[string]*place{}
		}
		r.forget()
		r.names[name] = &place{occupants: map[*Occupant]struct{}{}, marks: r.forgotten}
	}
	return r.names[name]
}

// forget drops the unused names beyond keptNames, the oldest first; mu is held.
func (r *Register) forget() {
	if len(r.names) < r.sweepAt {
		return
	}
	var unused []string
	for name, p := range r.names {
		if len(p.occupants) == 0 && p.reserver == nil {
			unused = append(unused, name)
		}
	}
	age := func(name string) txlog.LSN { return max(r.names[name].changed, r.names[name].left) }
	slices.SortFunc(unused, func(a, b string) int { return cmp.Compare(age(a), age(b)) })
	for _, name := range unused[:max(len(unused)-keptNames, 0)] {
		p := r.names[name]
		r.forgotten = marks{max(r.forgotten.changed, p.changed), max(r.forgotten.left, p.left)}
		delete(r.names, name)
	}
	r.sweepAt = len(r.names) + keptNames
}

// freed wakes all that wait, and forgets a name that says nothing; mu is held.
func (r *Register) freed(name string) {
	if p := r.names[name]; len(p.occupants) == 0 && p.reserver == nil && p.marks == r.forgotten {
		delete(r.names, name)
	}
	if r.news != nil {
		close(r.news)
		r.news = nil
	}
}

// Enter adds o to a database when its name isn't reserved; Leave undoes that. A node knows what the
// name means when it has applied the returned LSN. The error is context.Cause(ctx).
func (r *Register) Enter(ctx context.Context, name string, o *Occupant) (changed txlog.LSN, err error) {
	o.register, o.name = r, name
	err = r.await(ctx, nil, func() bool {
		p := r.place(name)
		if p.reserver == nil {
			p.occupants[o], changed = struct{}{}, p.changed
		}
		return p.reserver == nil
	})
	return changed, err
}

// Leave ends an occupant that has nothing reserved. applied includes all that it has committed.
func (o *Occupant) Leave(applied txlog.LSN) {
	r := o.register
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.place(o.name)
	delete(p.occupants, o)
	p.left = max(p.left, applied)
	r.freed(o.name)
}

// Reserve waits until no other occupant has reserved any of the names, and takes them until Release.
// The returned LSN includes what the reservers of any name have committed. The error is
// context.Cause(ctx).
func (o *Occupant) Reserve(ctx context.Context, names []string) (changed txlog.LSN, err error) {
	r := o.register
	err = o.outwait(ctx, func() (reservers []*Occupant) {
		for _, name := range names {
			if p := r.names[name]; p != nil && p.reserver != nil && p.reserver != o {
				reservers = append(reservers, p.reserver)
			}
		}
		return reservers
	}, func() {
		for _, name := range names {
			if p := r.place(name); p.reserver == nil {
				p.reserver, o.reserved = o, append(o.reserved, name)
			}
		}
		changed = r.latest
	})
	return changed, err
}

// Reserves reports whether there is anything to release.
func (o *Occupant) Reserves() bool { return len(o.reserved) > 0 }

// Release gives the reserved names back. committed includes what was done with them, 0 if nothing was.
func (o *Occupant) Release(committed txlog.LSN) {
	r := o.register
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range o.reserved {
		p := r.names[name]
		p.reserver, p.changed = nil, max(p.changed, committed)
		r.freed(name)
	}
	o.reserved, r.latest = nil, max(r.latest, committed)
}

// Others returns the other occupants of a database, and an LSN that includes what its former ones
// have committed.
func (o *Occupant) Others(name string) (others []*Occupant, left txlog.LSN) {
	o.register.mu.Lock()
	defer o.register.mu.Unlock()
	return o.others(name)
}

func (o *Occupant) others(name string) (others []*Occupant, left txlog.LSN) {
	p := o.register.names[name]
	if p == nil {
		return nil, o.register.forgotten.left
	}
	for other := range p.occupants {
		if other != o {
			others = append(others, other)
		}
	}
	return others, p.left
}

// AwaitAlone is Others when there are none, or when ctx ends.
func (o *Occupant) AwaitAlone(ctx context.Context, name string) (others []*Occupant, left txlog.LSN) {
	err := o.outwait(ctx, func() []*Occupant {
		others, _ := o.others(name)
		return others
	}, func() { _, left = o.others(name) })
	if err != nil {
		return o.Others(name)
	}
	return nil, left
}
