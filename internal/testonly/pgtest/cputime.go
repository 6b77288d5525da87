package pgtest

import (
	"fmt"
	"os"
	"strconv"
	"strings"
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

// CPUTime returns the processor time that all of the server's processes have used, including those that have
// ended. Linux, which it needs, reports the time of the latter in steps of 10 ms.
func (s *Server) CPUTime() (time.Duration, error) {
	used, err := endedChildrenCPUTime(s.pid)
	if err != nil {
		return 0, err
	}
	running, err := children(s.pid)
	for _, pid := range append(running, s.pid) {
		own, _ := ProcessCPUTime(strconv.Itoa(pid)) // the process may have ended since
		used += own
	}
	return used, err
}

// endedChildrenCPUTime returns the sum of cutime and cstime; see proc_pid_stat(5).
func endedChildrenCPUTime(pid int) (time.Duration, error) {
	const (
		cutimeAfterName = 13
		tick            = 10 * time.Millisecond
	)
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	_, afterName, _ := strings.CutLast(string(stat), ")")
	var user, system time.Duration
	_, err = fmt.Sscan(strings.Join(strings.Fields(afterName)[cutimeAfterName:], " "), &user, &system)
	return (user + system) * tick, err
}
