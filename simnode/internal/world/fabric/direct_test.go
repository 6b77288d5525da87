package fabric_test

import (
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/internal/world/fabric"
)

// Direct delivery keeps each sender's order, also beside long messages, and obeys faults.
func TestAttachDirect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := fabric.New(fabric.Config{})
		defer f.Close()
		to, got := fabric.Addr{Kind: fabric.KindHead}, map[uint16][]byte{}
		f.AttachDirect(to, func(from fabric.Addr, payload []byte) { got[from.ID] = append(got[from.ID], payload[0]) })
		var senders sync.WaitGroup
		for id := range uint16(4) {
			senders.Go(func() { // ends after its messages
				for i := range 200 {
					payload := make([]byte, 1+i%10*500)
					payload[0] = byte(i)
					f.Send(fabric.Addr{Kind: fabric.KindNode, ID: id + 1}, to, payload)
				}
			})
		}
		senders.Wait()
		synctest.Wait()
		from := fabric.Addr{Kind: fabric.KindNode, ID: 1}
		for _, fault := range []func(fabric.Addr) func(){f.Down, f.Isolate, f.Freeze} {
			undo := fault(from)
			f.Send(from, to, []byte{200})
			synctest.Wait()
			require.Len(t, got[1], 200)
			undo()
		}
		synctest.Wait()
		f.Send(from, to, []byte{201})
		require.Len(t, got[1], 202, "what the frozen one had sent, and one more without a wait")
		for _, numbers := range got {
			require.IsIncreasing(t, numbers)
		}
	})
}
