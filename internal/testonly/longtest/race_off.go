//go:build !race

package longtest

// Race reports whether the race detector is on, under which everything takes longer.
const Race = false
