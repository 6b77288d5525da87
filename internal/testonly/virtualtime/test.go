package virtualtime

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// Test is synctest.Test. Under the race detector the process has one processor meanwhile.
//
// Go 1.26 gives all timers of a bubble one context of the detector, and a timer that is already
// due is run by the goroutine that sets or reads it. Two processors then use the context at
// once, which ends in SIGSEGV or a failed CHECK (golang/go#78156). The detector still finds
// races, because it goes by the order of accesses and not by their coincidence.
func Test(t *testing.T, test func(*testing.T)) {
	t.Helper()
	if longtest.Race {
		bubbles.enter()
		defer bubbles.leave()
	}
	synctest.Test(t, test)
}

// Sleep advances virtual time by d. It panics outside a bubble, where it would wait for
// the real clock.
func Sleep(d time.Duration) {
	if !longtest.InVirtualTime() {
		panic("virtualtime: Sleep outside a bubble")
	}
	time.Sleep(d)
}

var bubbles count

// count keeps the process on one processor while it is above zero.
type count struct {
	mu         sync.Mutex
	open       int
	processors int // before the first bubble
}

func (c *count) enter() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open++; c.open == 1 {
		c.processors = runtime.GOMAXPROCS(1)
	}
}

func (c *count) leave() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open--; c.open == 0 {
		runtime.GOMAXPROCS(c.processors)
	}
}
