package relay

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/anywriter/anywriter/simnode/internal/server/seam"
)

// item is a message of the client that the server has yet to answer.
type item struct {
	kind byte
	sql  string     // of the statement that it is about
	call *seam.Call // nil while the seam has no set. A Sync has that of a message that has failed.
	// types is where a Describe of a statement leaves the types of the parameters.
	types *atomic.Pointer[[]uint32]
	// columns is where a Describe leaves the columns of the result.
	columns *atomic.Pointer[[]column]
	// portal is that of an Execute whose rows can be sampled, or nil.
	portal *portal
	// createdDatabase is the name in a CREATE DATABASE, or "".
	createdDatabase string
}

// pendingQueue has the items in the order in which the server comes to them. The goroutine that reads
// from the client adds them. The other one removes each when it has made its calls of the seam, so
// an empty pendingQueue also says that no such call is under way.
type pendingQueue struct {
	emptied chan struct{} // gets a signal when there is nothing more to wait for

	mu       sync.Mutex
	items    []item // guarded by mu
	skipping bool   // guarded by mu: the server ignores all up to a Sync that is yet to come
	copying  bool   // guarded by mu: it ignores Sync and Flush up to an end of COPY data that is yet to come
}

// add takes a message that is about to be sent. It reports whether that is a Flush behind which
// nothing is left to answer.
func (a *pendingQueue) add(it item) (flushed bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case it.kind == 'c' || it.kind == 'f':
		if a.copying || len(a.items) == 0 {
			a.copying = false
			return false
		}
		it.kind = 'c' // it has overtaken the server's wish for the data
	case a.copying && (it.kind == 'S' || it.kind == 'H'):
		return false
	case it.kind == 'S':
		a.skipping = false
	case it.kind == 'H':
		if len(a.items) == 0 {
			return true
		}
	case a.skipping || strings.IndexByte("QPBDECF", it.kind) < 0:
		return false
	}
	a.items = append(a.items, it)
	return false
}

// head gives the item that the server works on. Its kind is 0 if there is none.
func (a *pendingQueue) head() item {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.items) == 0 {
		return item{}
	}
	return a.items[0]
}

// pop removes the head, and gives the kind of the next one.
func (a *pendingQueue) pop() byte {
	a.mu.Lock()
	defer a.mu.Unlock()
	for more := true; more; more = len(a.items) > 0 && a.items[0].kind == 'c' {
		a.items[0] = item{}
		a.items = a.items[1:]
	}
	if len(a.items) > 0 {
		return a.items[0].kind
	}
	a.copying = false
	a.signal()
	return 0
}

func (a *pendingQueue) signal() {
	select {
	case a.emptied <- struct{}{}:
	default:
	}
}

// fail removes what the server skips because the head has failed. If a Sync is on its way, that
// becomes the head and takes over the call.
func (a *pendingQueue) fail() (synced bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.copying = false
	if i := slices.IndexFunc(a.items, func(it item) bool { return it.kind == 'S' }); i >= 0 {
		a.items[i].call = a.items[0].call
		a.items = slices.Delete(a.items, 0, i)
		return true
	}
	a.skipping = true
	a.items = a.items[:1+len(slices.DeleteFunc(a.items[1:], func(it item) bool { return it.kind != 'H' }))]
	return false
}

// copyBegins removes what the server ignores while the head takes COPY data.
func (a *pendingQueue) copyBegins() {
	a.mu.Lock()
	defer a.mu.Unlock()
	end := 1
	for end < len(a.items) && (a.items[end].kind == 'S' || a.items[end].kind == 'H') {
		end++
	}
	if a.copying = end == len(a.items) || a.items[end].kind != 'c'; !a.copying {
		end++
	}
	a.items = slices.Delete(a.items, 1, end)
	a.signal()
}

// state reports whether answers will come without another message, whether the client has asked
// for some of them, and whether the server skips the next message.
func (a *pendingQueue) state() (busy, asked, skipping bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	asked = slices.ContainsFunc(a.items, func(it item) bool { return expectsResponse(it.kind) })
	return len(a.items) > 0 && !a.copying, asked, a.skipping
}

// unfinished gives the call of the first statement that the server hasn't answered, or nil.
func (a *pendingQueue) unfinished() *seam.Call {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, it := range a.items {
		if it.call != nil && it.call.Runs {
			return it.call
		}
	}
	return nil
}

// expectsResponse reports whether a client may wait for answers after a message of this kind.
func expectsResponse(kind byte) bool { return kind == 'S' || kind == 'H' || kind == 'Q' || kind == 'F' }
