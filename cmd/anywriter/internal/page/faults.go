package page

import (
	"slices"

	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/simnode"
)

// fault is an active fault, whatever has set it.
type fault struct {
	ID   int    `json:"id"`
	Text string `json:"text"`
	kind string
	hits int
	// part is the number of the head, the storage node or the zone, as kind says.
	part int
	// nodes has the numbers of the nodes that the fault is set on or aimed at.
	nodes []int
}

func activeFaults(sim *simnode.Sim) []fault {
	faults := []fault{}
	for _, f := range friend.Of(sim).ActiveFaults(sim) {
		nodes := f.Nodes
		if f.Node != 0 {
			nodes = []int{f.Node}
		}
		faults = append(faults, fault{ID: f.ID, Text: f.Text, kind: f.Kind, hits: f.Hits, part: f.Part, nodes: nodes})
	}
	return faults
}

// failsStatements reports whether the fault is of a kind that fails statements or commits.
func (f fault) failsStatements() bool {
	switch f.kind {
	case "fail", "fail_after_commit", "cut_before", "cut_after", "cut_within", "lose_commit_reply", "reject_commits":
		return true
	}
	return false
}

// keepsFailing reports whether the fault has failed a statement or a commit, and will fail more. No trial can
// show that without using the fault up.
func (f fault) keepsFailing() bool { return f.failsStatements() && f.hits > 0 }

// actsOn reports whether the fault acts on a node. A fault of statements without a node acts on all.
func (f fault) actsOn(node int) bool {
	meetsStatements := f.failsStatements() || f.kind == "delay"
	return slices.Contains(f.nodes, node) || meetsStatements && f.nodes == nil
}

// faultsOn returns the Faults of a node's card.
func (f *frame) faultsOn(node int) []string {
	texts := []string{}
	for _, fault := range f.Faults {
		showsAsProcess := fault.kind == "kill" || fault.kind == "freeze" || fault.kind == "isolate"
		if fault.actsOn(node) && !showsAsProcess {
			texts = append(texts, fault.Text)
		}
	}
	return texts
}

// The values of a node's or a head's Process, beside "frozen" and "killed".
const (
	running  = "running"
	isolated = "isolated"
)

// processOf returns the Process of the node or the head with a number. isolation is the kind of fault that isolates it.
func (f *frame) processOf(state simnode.State, isolation string, number int) string {
	isolates := func(f fault) bool { return f.kind == isolation && (f.part == number || f.actsOn(number)) }
	if state == simnode.StateRunning && slices.ContainsFunc(f.Faults, isolates) {
		return isolated
	}
	return state.String()
}
