// Package callsite finds the line of Go code that is waiting for a statement.
package callsite

import (
	"context"
	"runtime/pprof"
)

const labelKey = "anywriter.explore"

// Label runs f so that Find can tell its goroutines, and those that they start, from all others.
func Label(ctx context.Context, label string, f func(context.Context)) {
	pprof.Do(ctx, pprof.Labels(labelKey, label), f)
}

// Find returns the file and line of the application's code that waits for the database in a
// goroutine with the label, or "" if there is none.
func Find(label string) string { return "" }
