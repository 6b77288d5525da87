package fabric

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestFrozenReceiverLosesWhatExceedsItsBuffer(t *testing.T) {
	for size, want := range map[int]int{1: frozenMessages, 1 << 20: frozenBytes >> 20} {
		synctest.Test(t, func(t *testing.T) {
			f, from, to, got := New(Config{}), Addr{Kind: KindNode, ID: 1}, Addr{Kind: KindNode, ID: 2}, 0
			defer f.Close()
			f.AttachShared(to, func(_ Addr, _, attachment []byte) { got += len(attachment) / size })
			thaw, attachment := f.Freeze(to), make([]byte, size)
			for range 2 * want {
				f.SendShared(from, to, nil, attachment)
			}
			thaw()
			synctest.Wait()
			require.Equal(t, want, got)
		})
	}
}
