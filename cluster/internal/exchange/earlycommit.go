package exchange

import (
	"strings"

	"github.com/anywriter/anywriter/internal/stmtclass"
)

// forceRestart is the setting with which CockroachDB treats every savepoint like cockroach_restart.
const forceRestart = "force_savepoint_restart"

// forcedKey is present in a connection's CustomData once a statement has named forceRestart.
const forcedKey = "anywriter." + forceRestart

// commitsEarly reports whether a text commits the open transaction without a COMMIT on the
// connection's engine; see stmtclass.Info.CommitsEarly.
func (x *Exchange) commitsEarly(info *stmtclass.Info) bool {
	if !info.CommitsEarly && !info.Releases || !x.onCockroachDB() {
		return false
	}
	if info.CommitsEarly || x.Conn.PG.CustomData()[forcedKey] != nil {
		return true
	}
	for name, value := range x.Conn.Node.ConnConfig().RuntimeParams {
		if namesForceRestart(name) || namesForceRestart(value) {
			return true
		}
	}
	return false
}

// noteForcedRestart records a statement that may set forceRestart. The server doesn't report it.
func (x *Exchange) noteForcedRestart() {
	if x.Info.Configures && x.onCockroachDB() && namesForceRestart(x.SQL) {
		x.Conn.PG.CustomData()[forcedKey] = true
	}
}

func (x *Exchange) onCockroachDB() bool { return x.Conn.Node.Profile().Name == "cockroachdb" }

func namesForceRestart(text string) bool {
	return strings.Contains(strings.ToLower(text), forceRestart)
}
