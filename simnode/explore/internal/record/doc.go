// Package record has the values that the parts of an exploration pass to each other: the Plan
// of a run, and the Run that came of it.
//
// It decides nothing and touches no cluster. Open plan.go first, then run.go.
package record
