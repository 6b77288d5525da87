package topology

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestConnWait(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct{ login, left, want time.Duration }{
		"not measured yet":                  {0, noLimit, 100 * ms},
		"a near node":                       {2 * ms, noLimit, 102 * ms},
		"a distant node":                    {400 * ms, noLimit, 500 * ms},
		"other nodes keep most of the time": {400 * ms, 1000 * ms, 250 * ms},
		"never less than for a near node":   {400 * ms, 200 * ms, 100 * ms},
	} {
		assert.Equal(t, c.want, connWait(100*ms, c.login, c.left), name)
	}
}

func TestNodePingLimit(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		left   time.Duration
		nodes  int
		query  time.Duration
		strict bool
		want   time.Duration
	}{
		"near nodes share the time":      {900 * ms, 3, 0, false, 300 * ms},
		"a second at most":               {time.Minute, 3, 0, true, time.Second},
		"a distant node":                 {900 * ms, 3, 1400 * ms, false, 1700 * ms},
		"acquire_timeout limits it":      {900 * ms, 3, 1400 * ms, true, 900 * ms},
		"acquire_timeout leaves it room": {time.Minute, 3, 1400 * ms, true, 2400 * ms},
	} {
		assert.Equal(t, c.want, nodePingLimit(c.left, c.nodes, c.query, c.strict), name)
	}
}
