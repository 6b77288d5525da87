package child

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"unsafe"
)

// The options of prctl(2).
const (
	setSubreaper = 36
	getSubreaper = 37
)

// Adopt makes this process the parent of every descendant whose own parent ends, so that those
// that have left their process group, as timeout and daemons do, can be ended too. Only main may
// call it. It does nothing if the process has inherited children, which aren't its to end.
func Adopt() {
	if !hasChildren() {
		_, _, _ = syscall.RawSyscall(syscall.SYS_PRCTL, setSubreaper, 1, 0)
	} else {
		_, _, _ = syscall.RawSyscall(syscall.SYS_PRCTL, setSubreaper, 0, 0) // it survives exec
	}
}

func adopts() bool {
	var on int32
	_, _, _ = syscall.RawSyscall(syscall.SYS_PRCTL, getSubreaper, uintptr(unsafe.Pointer(&on)), 0)
	return on != 0
}

// dieWithParent ends the program even if this process is killed.
func dieWithParent(a *syscall.SysProcAttr) *syscall.SysProcAttr {
	a.Pdeathsig = syscall.SIGKILL
	return a
}

// killOrphans ends all children of a process that adopts, and then their children.
func killOrphans() {
	for more := adopts(); more && hasChildren(); {
		more = false
		for _, pid := range children() {
			if syscall.Kill(pid, syscall.SIGKILL) == nil {
				_, _ = syscall.Wait4(pid, nil, 0, nil)
				more = true
			}
		}
	}
}

// reapOrphans does for adopted processes what init would, until ctx ends: none stays a zombie.
func reapOrphans(ctx context.Context, except int) {
	ended := make(chan os.Signal, 1)
	signal.Notify(ended, syscall.SIGCHLD)
	defer signal.Stop(ended)
	for adopts() {
		select {
		case <-ctx.Done():
			return
		case <-ended:
		}
		for _, pid := range children() {
			if pid != except {
				_, _ = syscall.Wait4(pid, nil, syscall.WNOHANG, nil)
			}
		}
	}
}

// hasChildren is much cheaper than children. It may reap one that has ended.
func hasChildren() bool {
	_, err := syscall.Wait4(-1, nil, syscall.WNOHANG, nil)
	return !errors.Is(err, syscall.ECHILD)
}

// children returns the processes whose parent this one is.
func children() (pids []int) {
	self := strconv.Itoa(os.Getpid())
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		data, _ := os.ReadFile("/proc/" + entry.Name() + "/stat") // pid (name) state parent …
		stat := string(data)
		if fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:]); len(fields) > 1 && fields[1] == self {
			pids = append(pids, pid)
		}
	}
	return pids
}
