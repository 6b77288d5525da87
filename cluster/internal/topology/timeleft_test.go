package topology

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Each case has the facts of a search's waits, in order, and the verdict on the last.
func TestWaitLimit(t *testing.T) {
	const s, ms, unlimited = time.Second, time.Millisecond, time.Duration(1<<63 - 1)
	for _, c := range []struct {
		name  string
		waits []waitFacts
		left  time.Duration
	}{
		{"acquire_timeout limits the whole search", []waitFacts{{elapsed: 300 * ms, timeoutSet: true, hasNode: true, hasDeadline: true, everWorked: true}}, 700 * ms},
		{"acquire_timeout limits a login", []waitFacts{{elapsed: s, timeoutSet: true, loginTimeout: time.Minute}}, 0},
		{"a deadline replaces the default", []waitFacts{{elapsed: 9 * s, hasDeadline: true, everWorked: true}}, unlimited},
		{"but not before a node has worked", []waitFacts{{elapsed: 400 * ms, hasDeadline: true}}, 600 * ms},
		{"and not for Ping", []waitFacts{{elapsed: 400 * ms, hasDeadline: true, everWorked: true, ping: true}}, 600 * ms},
		{"a busy node is waited for", []waitFacts{{elapsed: 9 * s, hasNode: true}}, unlimited},
		{"the default ends a search without a node", []waitFacts{{}, {elapsed: s}}, 0},
		{"the time with a node doesn't count", []waitFacts{{hasNode: true}, {elapsed: 9 * s}, {elapsed: 9200 * ms}}, 800 * ms},
		{"each period without a node counts alone", []waitFacts{{}, {elapsed: 900 * ms, hasNode: true}, {elapsed: 2 * s}}, s},
		{"a full server gets a minute", []waitFacts{{elapsed: 10 * s, serverFull: true}}, 50 * s},
		{"a login doesn't extend that", []waitFacts{{elapsed: time.Minute, serverFull: true, loginTimeout: 2 * time.Minute}}, 0},
		{"a deadlock on a full server ends", []waitFacts{{elapsed: time.Minute, hasNode: true, deadlocked: true}}, 0},
		{"the default follows a longer wait", []waitFacts{{outageWait: 150 * s}, {elapsed: 8 * s}, {elapsed: 8200 * ms}}, 800 * ms},
		{"and doesn't renew it", []waitFacts{{serverFull: true}, {elapsed: 59 * s}, {elapsed: time.Minute, serverFull: true}}, 0},
		{"an outage is waited for until outage_wait after it began", []waitFacts{{elapsed: s, outageWait: 150 * s, outage: 9 * s}}, 141 * s},
		{"no default time follows that", []waitFacts{{outageWait: 150 * s}, {elapsed: 150 * s, outageWait: 150 * s, outage: 150 * s}}, 0},
		{"a later search has the default", []waitFacts{{outageWait: 150 * s, outage: 200 * s}}, s},
		{"a new outage doesn't renew a search's wait", []waitFacts{{elapsed: 150 * s, outageWait: 150 * s, outage: s}}, 0},
		{"a full server is an outage too", []waitFacts{{elapsed: time.Minute, serverFull: true, outageWait: 150 * s, outage: time.Minute}}, 90 * s},
		{"a login may only be slow", []waitFacts{{}, {elapsed: 2 * s, outageWait: s, outage: 2 * s, loginTimeout: time.Minute, dialTimeout: 10 * s}}, 200 * ms},
		{"its node then gets time to come up", []waitFacts{{}, {elapsed: 2 * s, outageWait: s, outage: 2 * s, loginTimeout: time.Minute, dialTimeout: 10 * s}, {elapsed: 2200 * ms, outageWait: s, outage: 2200 * ms}}, 800 * ms},
		{"for dial_timeout at most", []waitFacts{{}, {elapsed: 10 * s, outageWait: 2 * s, outage: 10 * s, loginTimeout: time.Minute, dialTimeout: 10 * s}}, 0},
		{"no other symptom extends outage_wait", []waitFacts{{elapsed: 2 * s, outageWait: 2 * s, outage: 2 * s, reconfiguration: 15 * s, failoverDelay: 6 * s}}, 0},
		{"acquire_timeout overrides it", []waitFacts{{elapsed: s, outageWait: 150 * s, timeoutSet: true}}, 0},
		{"and so does a deadline", []waitFacts{{elapsed: 200 * s, outageWait: 150 * s, hasDeadline: true, everWorked: true}}, unlimited},
		{"a slow login is looked at again soon", []waitFacts{{elapsed: 5 * s, loginTimeout: time.Minute}}, 200 * ms},
		{"the default begins when a login fails early", []waitFacts{{elapsed: 5 * s, loginTimeout: time.Minute}, {elapsed: 5200 * ms}}, s},
		{"but not when its time is over", []waitFacts{{elapsed: 4900 * ms, loginTimeout: 5 * s}, {elapsed: 5 * s, loginTimeout: 5 * s}}, -4 * s},
	} {
		t.Run(c.name, func(t *testing.T) {
			var limit waitLimit
			var left time.Duration
			for _, f := range c.waits {
				f.timeout, f.trialInterval = s, 200*ms
				var limited bool
				if limit, left, limited = limit.next(f); !limited {
					left = unlimited
				}
			}
			require.Equal(t, c.left, left)
		})
	}
}
