//go:build unix

package longtest

import (
	"syscall"
	"time"
)

// CPUTime returns the processor time that the process has used. Unlike real time, it doesn't
// grow while a busy machine runs other programs. A test that bounds it must not be parallel.
func CPUTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for an invalid argument
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
