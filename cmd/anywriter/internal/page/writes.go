package page

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/simnode"
)

// A node without storage still responds to the driver's probes, so the driver's view doesn't show whether writes commit.

const (
	// writeQuorum is the number of storage nodes that a commit needs.
	writeQuorum = 4
	// commitPatience is twice the time after which a node reports a commit as in doubt.
	commitPatience = 2 * time.Second
)

var errSlowCommit = fmt.Errorf("a commit takes more than %v", commitPatience)

// checkCommits finds the nodes whose writes don't commit. Without a fault it sends nothing, so that the page
// leaves a healthy cluster as it is.
func (f *frame) checkCommits(ctx context.Context, sim *simnode.Sim) {
	ctx, cancel := context.WithTimeoutCause(ctx, commitPatience, errSlowCommit)
	defer cancel()
	outage := f.storageOutage()
	var trials sync.WaitGroup
	for _, simulated := range sim.Nodes() {
		switch n := f.find(simulated.Addr()); {
		case n == nil, n.Process != running:
		case outage != "":
			n.Blocked = outage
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

// storageOutage says why the storage can take no commit, if the states of its parts show that.
func (f *frame) storageOutage() string {
	if len(f.Storage) == 0 {
		return ""
	}
	ready := count(f.Storage, func(s storage) bool { return s.Running && !s.Refilling })
	switch {
	case ready < writeQuorum:
		return fmt.Sprintf("%d of %d storage nodes are running, and a commit needs %d", ready, len(f.Storage), writeQuorum)
	case count(f.Heads, func(h head) bool { return h.Process == running }) == 0:
		return "every head of the storage is killed, frozen or isolated"
	}
	return ""
}

// takesWrites reports whether the driver would send the node a write, and nothing is known to keep that from committing.
func (n node) takesWrites() bool {
	return n.getsWrites && n.Blocked == "" && (n.Process == "" || n.Process == running)
}

// outage says why no write commits on a simulator, or returns "".
func (f *frame) outage() string {
	isStarting := count(f.Nodes, func(n node) bool { return n.Stats.State == health.Unknown }) == len(f.Nodes)
	if !f.Simulated || f.Writers > 0 || isStarting {
		return ""
	}
	if cause := f.storageOutage(); cause != "" {
		return cause
	}
	var causes []string
	names := map[string][]string{}
	for _, n := range f.Nodes {
		cause := cmp.Or(n.Blocked, n.Note, "gets "+n.Gets)
		if names[cause] == nil {
			causes = append(causes, cause)
		}
		names[cause] = append(names[cause], n.Name)
	}
	for i, cause := range causes {
		causes[i] = strings.Join(names[cause], ", ") + ": " + cause
	}
	return strings.Join(causes, "; ")
}

// headline says in a line whether writes commit, and what is wrong.
func (f *frame) headline() string {
	if outage := f.outage(); outage != "" {
		return "No write commits: " + outage
	}
	parts := []string{fmt.Sprintf("%d of %d nodes take writes", f.Writers, len(f.Nodes))}
	for _, n := range f.Nodes {
		if n.State != "Up" {
			parts = append(parts, n.Name+" is "+n.State)
		} else if n.Blocked != "" {
			parts = append(parts, n.Name+" can't commit")
		}
	}
	if slices.ContainsFunc(f.Faults, fault.selectsStatements) {
		parts = append(parts, "a fault fails or delays the statements that it selects")
	}
	return strings.TrimSpace(f.problem + " " + strings.Join(parts, "; "))
}

// addProblems puts each problem of real servers on its node's card, and keeps the first for the headline.
func (f *frame) addProblems(report status.Report) {
	if cause := report.Placement.WaitsFor; cause != "" {
		f.problem = "Writes wait: " + cause + "."
	}
	for _, p := range report.Findings().Problems {
		f.problem = cmp.Or(f.problem, "Problem at "+p.Node+": "+p.What)
		if n := f.find(p.Node); n != nil {
			n.Note = strings.TrimSpace(p.What + " " + p.Remedy + " " + n.Note)
		}
	}
}

func count[T any](list []T, matches func(T) bool) (n int) {
	for _, v := range list {
		if matches(v) {
			n++
		}
	}
	return n
}
