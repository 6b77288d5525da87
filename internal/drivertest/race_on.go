//go:build race

package drivertest

// RaceEnabled reports whether the race detector is built in.
const RaceEnabled = true
