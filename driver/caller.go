package driver

import (
	"runtime"
	"strings"
)

// These functions of database/sql call Connect: the first for the caller itself, the second for one
// that waits at the limit of SetMaxOpenConns.
const (
	opensForCaller = "(*DB).conn"
	opensForWaiter = "(*DB).openNewConnection"
)

// calledInConnect reports whether the caller runs inside a Connect that database/sql has called. In
// doubt, as on another goroutine or after a renaming in database/sql, the result is false.
func calledInConnect() bool {
	name := sqlCaller()
	return name == opensForCaller || name == opensForWaiter
}

// openedForWaiter is like calledInConnect, but true only if callers of the DB wait for a handle.
func openedForWaiter() bool { return sqlCaller() == opensForWaiter }

// sqlCaller returns the innermost function of database/sql on the call stack, or "". The outer ones
// don't count, because a Connect may use another DB.
func sqlCaller() string {
	var pcs [128]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(2, pcs[:])])
	for more := true; more; {
		var frame runtime.Frame
		frame, more = frames.Next()
		name, ok := strings.CutPrefix(frame.Function, "database/sql.")
		if ok && !strings.HasSuffix(name, ".Connect") { // that is its connector for Driver.Open
			return name
		}
	}
	return ""
}
