package pgtest

import (
	"fmt"
	"os"
	"time"
)

// ProcessCPUTime returns the processor time that a server's process has used. It needs Linux.
func ProcessCPUTime(pid string) (used time.Duration, err error) {
	stat, err := os.ReadFile("/proc/" + pid + "/schedstat")
	if err == nil {
		_, err = fmt.Sscan(string(stat), &used)
	}
	return used, err
}
