package callsite

import (
	"context"
	"fmt"
	"runtime"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
)

const labelKey = "anywriter.explore"

// Label calls f so that Find can tell its goroutine, and those that it starts, from all others.
func Label(ctx context.Context, label string, f func(context.Context)) {
	pprof.Do(ctx, pprof.Labels(labelKey, label), f)
}

// maxFrames is enough to get past an application's own query helpers.
const maxFrames = 4

// Find returns a line for each goroutine with the label that is waiting for a database, sorted. A
// line has the application's innermost frames as file:line, separated by tabs. It is empty for a
// goroutine that runs only a library's code. Find briefly stops all goroutines.
func Find(label string) string {
	var profile strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&profile, 1) // a Builder doesn't fail
	build, want := readBuild(), fmt.Sprintf("%q:%q", labelKey, label)
	var lines []string
	// A record begins with "COUNT @ PC PC ...", and its second line has the labels.
	header := ""
	for line := range strings.Lines(profile.String()) {
		if strings.HasPrefix(line, "# labels:") && strings.Contains(line, want) {
			count, frames := parseHeader(header)
			if sites, ok := build.callSites(frames); ok {
				lines = append(lines, slices.Repeat([]string{strings.Join(sites[:min(len(sites), maxFrames)], "\t")}, count)...)
			}
		}
		header = line
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// parseHeader returns the number of goroutines in a record of the profile, and their stack.
func parseHeader(header string) (count int, stack []runtime.Frame) {
	number, addresses, _ := strings.Cut(header, " @ ")
	count, _ = strconv.Atoi(number)
	var pcs []uintptr
	for address := range strings.FieldsSeq(addresses) {
		if pc, err := strconv.ParseUint(address, 0, 64); err == nil {
			pcs = append(pcs, uintptr(pc))
		}
	}
	for frames, more := runtime.CallersFrames(pcs), len(pcs) > 0; more; {
		var frame runtime.Frame
		frame, more = frames.Next()
		stack = append(stack, frame)
	}
	return count, stack
}
