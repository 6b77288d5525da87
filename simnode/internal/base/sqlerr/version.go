package sqlerr

import (
	"fmt"
	"strings"
)

// newestSimulated is the latest version of PostgreSQL that the simulator can report.
const newestSimulated = 16

// Since returns e with a hint that a feature came with a later major version of PostgreSQL, and
// that only a real server has it.
func (e *Error) Since(version int, feature string) *Error {
	advice := "; " + RealServerAdvice
	if strings.HasSuffix(e.Message, advice) {
		advice = ""
	}
	if version <= newestSimulated { // the client may already have that version
		return e.WithHint("%s came with PostgreSQL %d and isn't simulated%s.", feature, version, advice)
	}
	return e.WithHint("%s needs PostgreSQL %d%s.", feature, version, advice)
}

// SimulatedSince is Since for a feature that the simulator has if it reports that version. That
// advice also replaces RealServerAdvice in the message.
func (e *Error) SimulatedSince(version int, feature string) *Error {
	advice := fmt.Sprintf("give anywriter the flag --server-version %d, or set ServerVersion in simnode.Config", version)
	e.Message = strings.Replace(e.Message, RealServerAdvice, advice, 1)
	return e.WithHint("%s needs PostgreSQL %d; %s.", feature, version, advice)
}
