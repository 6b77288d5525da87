package page

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/simnode"
)

// A node without storage still responds to the driver's probes, so the driver's view doesn't show whether writes commit.

// commitPatience is twice the time after which a node reports a commit as in doubt.
const commitPatience = 2 * time.Second

var errSlowCommit = fmt.Errorf("a commit takes more than %v", commitPatience)

// checkCommits finds the nodes whose writes don't commit. Without a fault it sends nothing, so that the page
// leaves a healthy cluster as it is.
func (f *frame) checkCommits(ctx context.Context, sim *simnode.Sim) {
	ctx, cancel := context.WithTimeoutCause(ctx, commitPatience, errSlowCommit)
	defer cancel()
	var trials sync.WaitGroup
	for _, simulated := range sim.Nodes() {
		switch n := f.find(simulated.Addr()); {
		case n == nil, n.Process != running:
		case f.storageOutage != "":
			n.Blocked = f.storageOutage
		case n.getsWrites && len(f.Faults) > 0:
			trials.Go(func() { // ends with ctx
				if err := friend.Of(sim).TryCommit(ctx, simulated); err != nil && !errors.Is(err, context.Canceled) {
					n.Blocked = strings.TrimPrefix(err.Error(), "ERROR: ")
				}
			})
		}
	}
	trials.Wait()
}

// takesWrites reports whether the driver would send the node a write, and nothing is known to keep that from committing.
func (n node) takesWrites() bool {
	return n.getsWrites && n.Blocked == "" && (n.Process == "" || n.Process == running)
}

func count[T any](list []T, matches func(T) bool) (n int) {
	for _, v := range list {
		if matches(v) {
			n++
		}
	}
	return n
}
