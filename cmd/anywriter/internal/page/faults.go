package page

import (
	"slices"

	"github.com/anywriter/anywriter/simnode"
)

// fault is an active fault, whatever has set it.
type fault struct {
	ID   int    `json:"id"`
	Text string `json:"text"`
	kind string
	hits int
	// of is the number of the node, the head or the storage node, as kind says.
	of int
}

func activeFaults(sim *simnode.Sim) []fault {
	faults := []fault{}
	for _, f := range sim.Injections() {
		if f.Active {
			faults = append(faults, fault{ID: f.ID, Text: f.Text, kind: f.Kind, hits: f.Hits, of: max(f.Node, f.Part)})
		}
	}
	return faults
}

// keepsFailing reports whether the fault has failed a statement or a commit, and will fail more. No trial can
// show that without using the fault up.
func (f fault) keepsFailing() bool {
	switch f.kind {
	case "fail", "fail_after_commit", "cut_before", "cut_after", "cut_within", "lose_commit_reply", "reject_commits":
		return f.hits > 0
	}
	return false
}

// The values of a node's or a head's Process, beside "frozen" and "killed".
const (
	running  = "running"
	isolated = "isolated"
)

// processOf returns the Process of the node or the head with a number. isolation is the kind of fault that isolates it.
func (f *frame) processOf(state simnode.State, isolation string, number int) string {
	isolates := func(f fault) bool { return f.kind == isolation && f.of == number }
	if state == simnode.StateRunning && slices.ContainsFunc(f.Faults, isolates) {
		return isolated
	}
	return state.String()
}
