package virtualtime

import (
	"time"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// Sleep advances virtual time by d. It panics outside a bubble, where it would wait for
// the real clock.
func Sleep(d time.Duration) {
	if !longtest.InVirtualTime() {
		panic("virtualtime: Sleep outside a bubble")
	}
	time.Sleep(d)
}
