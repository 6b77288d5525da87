//go:build (amd64 || arm64) && !race && !msan && !asan

package socket

// These functions do nothing without the race detector; see direct_race_linux.go.

func raceBeforeWrite()              {}
func raceAfterWrite([]byte)         {}
func raceAfterRead(uintptr, []byte) {}
