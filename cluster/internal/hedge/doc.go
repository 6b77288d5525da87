// Package hedge has the parts of a hedged read that need no connection: when a second
// node is asked (Latencies), how often (Budget), and the arguments and the context of an
// attempt that may outlive its call (CopyArgs, Context). It sends nothing; the race itself
// is in hedge.go of package cluster. Start at policy.go.
package hedge
