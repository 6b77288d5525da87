package firstround

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLeft(t *testing.T) {
	const ms = time.Millisecond
	well, known, reached, lost := Node{Settled: true}, Node{Known: true, Reached: true}, Node{Reached: true}, Node{}
	for name, c := range map[string]struct {
		nodes                []Node
		elapsed, first, want time.Duration
	}{
		"no node":                                   {nil, 0, 0, 0},
		"all are well":                              {[]Node{well, well}, 20 * ms, 10 * ms, 0},
		"one can't be reached":                      {[]Node{well, lost}, 20 * ms, 10 * ms, 230 * ms},
		"one can't be reached for long":             {[]Node{well, lost}, 250 * ms, 10 * ms, 0},
		"one can't be reached, on a busy machine":   {[]Node{well, lost}, 250 * ms, 150 * ms, 500 * ms},
		"one has accepted a connection":             {[]Node{well, reached}, 250 * ms, 10 * ms, 500 * ms},
		"one is frozen":                             {[]Node{well, reached}, 750 * ms, 10 * ms, 0},
		"all are slow":                              {[]Node{well, reached}, 750 * ms, 190 * ms, 200 * ms},
		"all are very slow":                         {[]Node{well, reached}, 750 * ms, 600 * ms, 250 * ms},
		"the first comes late, the next at once":    {[]Node{known, reached}, 1600 * ms, 1600 * ms, 200 * ms},
		"one is known, and isn't found well":        {[]Node{well, known}, 200 * ms, 10 * ms, 50 * ms},
		"none has answered for long":                {[]Node{reached, reached}, 5000 * ms, 0, 250 * ms},
		"one by itself can't contradict another":    {[]Node{reached}, 0, 10 * ms, 250 * ms},
		"one by itself, whose answer was a refusal": {[]Node{well}, 10 * ms, 0, 0},
	} {
		require.Equal(t, c.want, Left(c.nodes, c.elapsed, c.first, 1000*ms), name)
	}
}
