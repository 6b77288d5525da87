//go:build (amd64 || arm64) && race && !msan && !asan

package socket

import (
	"runtime"
	"syscall"
	"unsafe"
)

// These functions tell the race detector what syscall.Read and syscall.Write tell it: that the
// kernel has used a buffer, and that every write happens before every later read. Without the
// second rule, a program whose server runs in the same process would get false reports. Package
// syscall keeps that order in a variable of its own, so empty calls of that package update it.

func raceBeforeWrite() {
	_, _ = syscall.Write(-1, nil) // fails, after it has told the detector
}

func raceAfterWrite(written []byte) {
	if len(written) > 0 {
		runtime.RaceReadRange(unsafe.Pointer(&written[0]), len(written))
	}
}

func raceAfterRead(fd uintptr, read []byte) {
	if len(read) > 0 {
		runtime.RaceWriteRange(unsafe.Pointer(&read[0]), len(read))
	}
	_, _ = syscall.Read(int(fd), nil) // succeeds at once, and consumes nothing
}
