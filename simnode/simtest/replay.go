package simtest

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// replayVariable has a token. For any but a test's first exploration its number and a colon come first.
const replayVariable = "ANYWRITER_REPLAY"

// onceVariable is 1 if a replay is to make only the run of its token.
const onceVariable = "ANYWRITER_ONCE"

// replaysOnce reports whether an exploration with that field and token makes only the token's run.
func replaysOnce(field bool, token string) (bool, error) {
	once, err := strconv.ParseBool(cmp.Or(os.Getenv(onceVariable), "0"))
	switch {
	case err != nil:
		return false, fmt.Errorf("%s must be 0 or 1, got %q", onceVariable, os.Getenv(onceVariable))
	case once && token == "" && os.Getenv(replayVariable) == "":
		return false, fmt.Errorf("%s needs the token of a run in %s", onceVariable, replayVariable)
	}
	return field || once && token != "", nil
}

// calls belongs to the process, because a test has no place for a count.
var calls callCounts

// callCounts counts the explorations of each running test.
type callCounts struct {
	mu     sync.Mutex
	byTest map[testing.TB]int
}

func (c *callCounts) next(t testing.TB) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byTest == nil {
		c.byTest = map[testing.TB]int{}
	}
	if c.byTest[t]++; c.byTest[t] == 1 {
		t.Cleanup(func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			delete(c.byTest, t)
		})
	}
	return c.byTest[t]
}

// tokenFor returns the token in the variable's value if it is for this call, or "".
func tokenFor(call int, value string) string {
	number, token, ok := strings.Cut(value, ":")
	if !ok {
		number, token = "1", value
	}
	if number != strconv.Itoa(call) {
		return ""
	}
	return token
}

func replayLine(test string, call int, token string) string {
	if call > 1 {
		token = strconv.Itoa(call) + ":" + token
	}
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"
	return fmt.Sprintf("%s=%s go test -run '%s' %s", replayVariable, token, strings.ReplaceAll(pattern, "'", `'\''`), testedPackage())
}

// testedPackage returns a pattern for the package of the running test that works anywhere in its module.
func testedPackage() string {
	if info, ok := debug.ReadBuildInfo(); ok && info.Path != "command-line-arguments.test" {
		if path, ok := strings.CutSuffix(info.Path, ".test"); ok {
			return path
		}
	}
	return "./..."
}
