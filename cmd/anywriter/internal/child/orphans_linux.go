package child

import (
	"context"
	"errors"
	"maps"
	"os"
	"os/signal"
	"slices"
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

// killOrphans ends the adopted processes of programs that have ended, and then their children. running
// has the tag of each running program by its process ID, and ended is the ID of the latest program to end.
// The process with the ID except is left alone.
func killOrphans(running map[int]string, ended, except int) {
	for more := adopts(); more; {
		more = false
		for _, pid := range children() {
			if _, isProgram := running[pid]; isProgram || pid == except {
				continue // its exit status belongs to exec.Cmd.Wait
			}
			if reaped, _ := syscall.Wait4(pid, nil, syscall.WNOHANG, nil); reaped == pid {
				more = true
			} else if len(running) == 0 || isAbandoned(pid, running, ended) {
				more = kill(pid) || more
			}
		}
	}
}

// isAbandoned reports whether a process is known to descend from a program that has ended. It isn't
// known for a process that has both left its session and replaced its environment.
func isAbandoned(pid int, running map[int]string, ended int) bool {
	session, _, _ := syscall.RawSyscall(syscall.SYS_GETSID, uintptr(pid), 0, 0)
	if _, isRunning := running[int(session)]; isRunning {
		return false
	}
	if int(session) == ended {
		return true
	}
	environ, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/environ")
	for variable := range strings.SplitSeq(string(environ), "\x00") {
		if strings.HasPrefix(variable, tagPrefix()) {
			return !slices.Contains(slices.Collect(maps.Values(running)), variable)
		}
	}
	return false
}

// kill ends a child and reaps it. It reports whether that was permitted.
func kill(pid int) bool {
	if syscall.Kill(pid, syscall.SIGKILL) != nil {
		return false
	}
	_, _ = syscall.Wait4(pid, nil, 0, nil)
	return true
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

// hasChildren may reap any child that has ended, so no program may be running.
func hasChildren() bool {
	_, err := syscall.Wait4(-1, nil, syscall.WNOHANG, nil)
	return !errors.Is(err, syscall.ECHILD)
}

// children returns the processes whose parent this one is.
func children() (pids []int) {
	threads, _ := os.ReadDir("/proc/self/task")
	listed := false
	for _, thread := range threads {
		list, err := os.ReadFile("/proc/self/task/" + thread.Name() + "/children")
		listed = listed || err == nil
		for field := range strings.FieldsSeq(string(list)) {
			if pid, err := strconv.Atoi(field); err == nil {
				pids = append(pids, pid)
			}
		}
	}
	if !listed {
		return scanForChildren()
	}
	return pids
}

// scanForChildren is children for a kernel without CONFIG_PROC_CHILDREN. It reads a file for every process.
func scanForChildren() (pids []int) {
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
