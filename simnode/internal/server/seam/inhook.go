package seam

import (
	"reflect"
	"runtime"
	"strings"
	"time"
)

// MaxSessionWait bounds the wait for sessions whose connections were closed. A session ends within milliseconds,
// unless its hook waits for the goroutine that has closed them.
const MaxSessionWait = time.Second

// InHook reports whether the calling goroutine runs a function of a Set. Such a caller must not wait for
// sessions to end: its own can't, and the others may be waiting for its hook.
func InHook() bool {
	callers := make([]uintptr, 64)
	for runtime.Callers(2, callers) == len(callers) {
		callers = make([]uintptr, 2*len(callers))
	}
	frames := runtime.CallersFrames(callers[:runtime.Callers(2, callers)])
	for ownPackage := reflect.TypeFor[Hub]().PkgPath() + "."; ; {
		frame, more := frames.Next()
		if isOwn := strings.HasPrefix(frame.Function, ownPackage); isOwn || !more {
			return isOwn
		}
	}
}
