package topology

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// A wrapper's Connect runs two statements, each with a lease of its own.
func TestHandleOwnsAConnThatNoOtherHasUsed(t *testing.T) {
	for name, shared := range map[string]bool{"alone": false, "shared": true} {
		t.Run(name, func(t *testing.T) {
			onSimulator(t, "&min_idle=0", func(t *testing.T, top *Topology) {
				f, noWaiter := top.HandleTracker(), func() bool { return false }
				h := f.Open(noWaiter)
				set := func() *Conn {
					l := mustAcquire(t, top, Request{Key: "k", Handle: h})
					defer l.Release(false)
					virtualtime.Sleep(time.Millisecond)
					h = f.Reopen(h, l.Conn)
					return l.Conn
				}
				c := set()
				if shared {
					require.Same(t, c, visit(t, top, Request{Key: "k", Handle: f.Open(noWaiter)}))
				}
				require.Same(t, c, set())
				require.Equal(t, !shared, h.AllowsConn(c.openedAt))
			})
		})
	}
}
