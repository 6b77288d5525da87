package node

import (
	"sync"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/world/clock"
	"github.com/anywriter/anywriter/simnode/internal/world/fabric"
)

// item is a message from the fabric, or a command (run) of a session.
type item struct {
	from  fabric.Addr
	msg   message.Message
	bytes int // of msg on the fabric
	run   func(now time.Duration)
}

// inbox is the queue in front of the loop. It never blocks who puts: when it is full, messages
// are lost. Each session has only a few commands in it.
type inbox struct {
	alarm *clock.Alarm // where the loop waits
	duty  *clock.Duty  // of the loop

	mu    sync.Mutex
	items []item // guarded by mu
	bytes int    // guarded by mu: of items
	spare []item // guarded by mu: the slice that the loop has finished with
}

func (in *inbox) put(it item) {
	in.mu.Lock()
	if it.run == nil && fabric.Overflows(len(in.items), in.bytes) {
		in.mu.Unlock()
		return
	}
	in.items, in.bytes = append(in.items, it), in.bytes+it.bytes
	in.duty.Arrive()
	in.mu.Unlock()
	in.alarm.Wake()
}

// take gives what has come in. The slice is the loop's until the next take.
func (in *inbox) take() []item {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.duty.Take()
	clear(in.spare)
	batch := in.items
	in.items, in.spare, in.bytes = in.spare[:0], batch, 0
	return batch
}
