package stock

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// callInterval is the time between the beginnings of two calls of a program.
const callInterval = 50 * time.Millisecond

// thinkTime is the pause between a transaction's two statements. A transaction begins every three
// callIntervals, so each fault meets an open one.
const thinkTime = 3*callInterval + 10*time.Millisecond

// kind is what a call does.
type kind string

const (
	read        kind = "read"
	write       kind = "write"
	transaction kind = "transaction"
)

// call is one call of a program. A write or a transaction inserts its id.
type call struct {
	id     int64
	client string
	kind   kind
	// began and ended count from the start of the run. ended is 0 while the call waits.
	began, ended time.Duration
	err          error
}

func (c call) isWaiting() bool { return c.ended == 0 }

func (c call) isAcknowledgedWrite() bool { return c.kind != read && !c.isWaiting() && c.err == nil }

func (c call) String() string {
	text := fmt.Sprintf("%s %d of the %s, from %.3f s", c.kind, c.id, c.client, c.began.Seconds())
	if c.isWaiting() {
		return text + ", still waiting"
	}
	return fmt.Sprintf("%s to %.3f s: %v", text, c.ended.Seconds(), c.err)
}

// load makes the calls of one program, and records them.
type load struct {
	clients [len(clientNames)]client
	start   time.Time
	// lastID is shared by the programs of a run.
	lastID *atomic.Int64
	// running counts the calls that haven't returned.
	running sync.WaitGroup

	mu    sync.Mutex
	calls []call
}

// run begins calls until stop is closed. They get ctx, which has no deadline.
func (l *load) run(ctx context.Context, stop <-chan struct{}) {
	kinds := []kind{read, write, transaction}
	for n, ticks := 0, time.Tick(callInterval); ; n++ {
		select {
		case <-ticks:
		case <-stop:
			return
		}
		l.begin(ctx, n%len(l.clients), kinds[n%len(kinds)], func() {
			select {
			case <-time.After(thinkTime):
			case <-ctx.Done():
			}
		})
	}
}

// fill begins a transaction on each of a client's fullPoolSize connections, for all clients. They go on when
// release is closed. isFull reports whether all of them wait for that.
func (l *load) fill(ctx context.Context, release <-chan struct{}) (isFull func() bool) {
	var open atomic.Int64
	total := fullPoolSize * len(l.clients)
	for n := range total {
		l.begin(ctx, n%len(l.clients), transaction, func() {
			open.Add(1)
			select {
			case <-release:
			case <-ctx.Done():
			}
		})
	}
	return func() bool { return open.Load() == int64(total) }
}

// begin begins a call on client i. A transaction calls think between its statements.
func (l *load) begin(ctx context.Context, i int, k kind, think func()) {
	id := l.lastID.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	index := len(l.calls)
	l.calls = append(l.calls, call{id: id, client: clientNames[i], kind: k, began: time.Since(l.start)})
	l.running.Go(func() { // ends with ctx at the latest
		var err error
		switch k {
		case read:
			err = l.clients[i].read(ctx, id)
		case write:
			err = l.clients[i].write(ctx, id)
		default:
			err = l.clients[i].transact(ctx, id, think)
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.calls[index].ended, l.calls[index].err = time.Since(l.start), err
	})
}

// snapshot returns the calls so far, in the order in which they began.
func (l *load) snapshot() []call {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.calls)
}

// firstWriteSince returns when a client first had a write acknowledged that began after a time.
func firstWriteSince(calls []call, client string, since time.Duration) (at time.Duration, ok bool) {
	for _, c := range calls {
		if c.client == client && c.began > since && c.isAcknowledgedWrite() && (!ok || c.ended < at) {
			at, ok = c.ended, true
		}
	}
	return at, ok
}
