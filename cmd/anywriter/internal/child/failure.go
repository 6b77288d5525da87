package child

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"strings"
	"syscall"
)

// excerptBytes hold a message with a short stack trace.
const excerptBytes = 2 << 10

// Failure is the error of a program that has ended without success.
type Failure struct {
	// Status is such as "exit status 3" or "signal: killed".
	Status string
	// Message is the line with an uncaught exception's message, or "" if none was recognized.
	Message string
	// Stderr is the start of a crash's stack trace, or else the end of the standard error.
	Stderr string
	// Trace is the end of an uncaught exception's stack trace, without the log before it, or "".
	Trace string
	// Crashed is set after a Go panic or fatal error, an unhandled error event in Node, or death by a
	// signal. An exception that a script lets through to its exit status is not a crash.
	Crashed bool
	// NotRunnable is set if the status is that of a shell that can't find or execute its command.
	NotRunnable bool
	// Stopped is set if the context has ended the program, which is never a crash.
	Stopped bool
	// Killed is set if a stopped program has outlasted Command.StopGrace.
	Killed bool
	// Printing is set if a stopped program had been printing to the last.
	Printing bool
	// Flooding is set if a stopped program had also printed more than any log of a start, 1 MiB.
	Flooding bool
}

// Error returns the status and the message in its first line, and then the standard error.
func (f *Failure) Error() string {
	text := f.Stderr
	if !strings.HasPrefix(text, f.Message) {
		text = f.Message + "\n" + text
	}
	return strings.TrimSuffix(f.Status+": "+text, ": ")
}

// exit is how a process has ended.
type exit struct {
	text string
	code int // -1 after a signal
}

func exitOf(state *os.ProcessState) exit { return exit{state.String(), state.ExitCode()} }

// newFailure classifies the end of a program that wasn't stopped.
func newFailure(e exit, stdout, stderr string) *Failure {
	f := &Failure{Status: e.text, Stderr: tail(stderr), NotRunnable: e.code == statusCannotRun || e.code == statusNotFound}
	if signal := syscall.Signal(e.code - statusSignal); isFatalSignal(signal) {
		f.Status, f.Crashed = fmt.Sprintf("%s (signal: %v)", e.text, signal), true
	} else if int32(e.code) < 0 { // a signal, or on Windows an exception such as 0xC0000005
		f.Crashed = true
	}
	for _, output := range []string{stderr, stdout} { // a script may redirect its standard error
		if trace := cmp.Or(goCrash(output, e.code), nodeCrash(output)); trace != "" {
			f.Message, f.Stderr, f.Crashed = firstLine(trace), head(trace), true
			return f
		}
	}
	if e.code == 1 {
		f.Message, f.Trace = uncaughtException(stderr)
	}
	return f
}

var (
	// goPanic matches the start of the Go runtime's message, which may follow an unfinished line.
	goPanic = regexp.MustCompile(`(?m)(?:\bpanic|\bfatal error|^SIG[A-Z]+): `)
	// goStack matches one goroutine's stack with the empty line before it. Its labels, if any, stand in braces.
	goStack = regexp.MustCompile(`\n\ngoroutine \d+ [^\n]*[\]}]:\n(?:[^\n]+\n?)*`)
)

// goCrash returns the output from the message of a Go panic or fatal error on, or "".
func goCrash(output string, code int) string {
	for rest := output; ; {
		stack := goStack.FindStringIndex(rest)
		if stack == nil {
			return ""
		}
		// A program that recovers may print a stack in the same form. That stack has frames that the
		// runtime leaves out, unless one panic follows another; the runtime then exits with 2.
		frames := rest[stack[0]:stack[1]]
		recovered := strings.Contains(frames, "\nruntime/debug.Stack(") || code != 2 && strings.Contains(frames, "\npanic(")
		if start := goMessageStart(rest[:stack[0]]); start >= 0 && !recovered {
			return rest[start:]
		}
		rest = rest[stack[1]-1:]
	}
}

// goMessageStart returns the offset of the last message in text that isn't a nested panic, or -1.
func goMessageStart(text string) int {
	start := -1
	for _, match := range goPanic.FindAllStringIndex(text, -1) {
		continues := start >= 0 && !strings.Contains(text[start:match[0]], "\n")
		if !continues && !strings.HasSuffix(text[:match[0]], "\t") {
			start = match[0]
		}
	}
	return start
}

// nodeUnhandledEvent matches the source line that Node shows above the error of an unhandled event.
var nodeUnhandledEvent = regexp.MustCompile(`(?m)^\s*throw err?; // Unhandled 'error' event\r?\n\s*\^+\s*`)

// nodeCrash returns the output from the error of an unhandled error event on, or "".
func nodeCrash(output string) string {
	if match := nodeUnhandledEvent.FindStringIndex(output); match != nil {
		return "unhandled 'error' event: " + output[match[1]:]
	}
	return ""
}

// uncaughtExceptions match the stack traces of Node, Python and Ruby. The group is the message.
var uncaughtExceptions = []*regexp.Regexp{
	regexp.MustCompile(`(?m)^[ \t]*\^+\n\n?(\w.*)\n(?:(?:[ \t}].*)?\n|\w.*\n)*?Node\.js v`),
	regexp.MustCompile(`(?m)^Traceback \(most recent call last\):\n(?: .*\n)+(\S.*)`),
	regexp.MustCompile(`(?m)^\S+:\d+:in .*?': (.* \([A-Z][\w:]*\))$(?:(?:\n.*){0,5}?(?:\n\tfrom .*)+)?`),
}

// uncaughtException returns the stack trace that ends the output, and its message. Both may be "".
func uncaughtException(output string) (message, trace string) {
	output = output[max(len(output)-64<<10, 0):] // longer than any one trace, and quick to search
	for _, pattern := range uncaughtExceptions {
		if matches := pattern.FindAllStringSubmatchIndex(output, -1); matches != nil {
			if last := matches[len(matches)-1]; len(output)-last[1] < excerptBytes {
				return head(output[last[2]:last[3]]), tail(strings.TrimLeft(output[last[0]:], " \t^"))
			}
		}
	}
	return "", ""
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(head(text), "\n")
	return line
}

// head returns the first whole lines of text that fit into excerptBytes.
func head(text string) string {
	if text = strings.TrimSpace(text); len(text) <= excerptBytes {
		return text
	}
	text = text[:excerptBytes]
	if end := strings.LastIndexByte(text, '\n'); end >= 0 {
		text = text[:end+1]
	}
	return strings.ToValidUTF8(text, "") + "…"
}

// tail returns the last whole lines of text that fit into excerptBytes.
func tail(text string) string {
	if text = strings.TrimSpace(text); len(text) <= excerptBytes {
		return text
	}
	text = text[len(text)-excerptBytes:]
	if _, rest, ok := strings.Cut(text, "\n"); ok {
		text = "\n" + rest
	}
	return "…" + strings.ToValidUTF8(text, "")
}
