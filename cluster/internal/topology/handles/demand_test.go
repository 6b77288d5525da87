package handles

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDemand(t *testing.T) {
	for name, c := range map[string]struct {
		peaks []int
		want  int
	}{
		"it rises at once":               {[]int{2, 16}, 16},
		"it outlasts a short pause":      {[]int{16, 2, 2}, 16},
		"it falls soon after a burst":    {[]int{16, 2, 2, 2}, 2},
		"to the highest number since":    {[]int{16, 2, 5, 2}, 5},
		"a peak starts the wait again":   {[]int{16, 2, 2, 16, 2, 2}, 16},
		"a small surplus lasts for long": {[]int{16, 14, 15, 13, 14, 15, 14, 13, 14, 15, 14}, 16},
	} {
		var d demand
		for _, peak := range c.peaks {
			d = d.next(peak)
		}
		require.Equal(t, c.want, d.conns, name)
	}
}
