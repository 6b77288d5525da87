package topology

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestStartupWait(t *testing.T) {
	const ms = time.Millisecond
	well, known, reached, lost := startupProgress{done: true}, startupProgress{identified: true, reached: true}, startupProgress{reached: true}, startupProgress{}
	for name, c := range map[string]struct {
		nodes                []startupProgress
		elapsed, first, want time.Duration
	}{
		"no node":                                   {nil, 0, 0, 0},
		"all are well":                              {[]startupProgress{well, well}, 20 * ms, 10 * ms, 0},
		"one can't be reached":                      {[]startupProgress{well, lost}, 20 * ms, 10 * ms, 230 * ms},
		"one can't be reached for long":             {[]startupProgress{well, lost}, 250 * ms, 10 * ms, 0},
		"one can't be reached, on a busy machine":   {[]startupProgress{well, lost}, 250 * ms, 150 * ms, 500 * ms},
		"one has accepted a connection":             {[]startupProgress{well, reached}, 250 * ms, 10 * ms, 500 * ms},
		"one has begun to answer":                   {[]startupProgress{well, {reached: true, answering: true}}, 750 * ms, 10 * ms, 2250 * ms},
		"one is frozen":                             {[]startupProgress{well, reached}, 750 * ms, 10 * ms, 0},
		"all are slow":                              {[]startupProgress{well, reached}, 750 * ms, 190 * ms, 200 * ms},
		"all are very slow":                         {[]startupProgress{well, reached}, 750 * ms, 600 * ms, 250 * ms},
		"the first comes late, the next at once":    {[]startupProgress{known, reached}, 1600 * ms, 1600 * ms, 200 * ms},
		"one is known, and isn't found well":        {[]startupProgress{well, known}, 200 * ms, 10 * ms, 50 * ms},
		"none has answered for long":                {[]startupProgress{reached, reached}, 5000 * ms, 0, 250 * ms},
		"one by itself can't contradict another":    {[]startupProgress{reached}, 0, 10 * ms, 250 * ms},
		"one by itself, whose answer was a refusal": {[]startupProgress{well}, 10 * ms, 0, 0},
	} {
		require.Equal(t, c.want, startupWait(c.nodes, c.elapsed, c.first, 1000*ms), name)
	}
}
