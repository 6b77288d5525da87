package relay

import (
	"regexp"
	"strings"

	"github.com/anywriter/anywriter/internal/stmtclass"
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/server/seam"
)

// txState is the client's transaction after the last answer. The server reports the status only
// with ReadyForQuery, and the isolation level never, so relay infers both from the statements.
type txState struct {
	status      byte
	implicit    bool // a transaction is open that a Sync would end
	oneSnapshot bool // the transaction, or the next one, is REPEATABLE READ or SERIALIZABLE
	byDefault   bool // so is each new one
}

// setStatus takes a status that is known.
func (s *txState) setStatus(status byte) {
	if s.status, s.implicit = status, false; status == 'I' {
		s.oneSnapshot = s.byDefault
	}
}

// completed follows an Execute that has ended with a CommandComplete of this body.
func (s *txState) completed(sql string, body []byte) {
	switch string(body) {
	case "BEGIN\x00", "START TRANSACTION\x00":
		s.setStatus('T')
	case "COMMIT\x00", "ROLLBACK\x00", "PREPARE TRANSACTION\x00":
		if stmtclass.Classify(sql).EndsTx && !strings.HasSuffix(words(sql), " and chain") {
			s.setStatus('I')
		} else {
			s.setStatus('T')
		}
	}
}

// failed follows an error. ends is set for that of a COMMIT.
func (s *txState) failed(endsSession bool) {
	if endsSession || s.status == 'I' {
		s.setStatus('I')
	} else {
		s.setStatus('E')
	}
}

// atFlush is the status that the seam is told at a Flush.
func (s *txState) atFlush() byte {
	if s.status == 'I' && s.implicit {
		return 'T'
	}
	return s.status
}

// fillCall tells a call, which may be nil, what it finds. Only the first time counts.
func (s *txState) fillCall(call *seam.Call) {
	if call != nil && call.Statement.Status == hook.StatusUnknown {
		call.Statement.Status, call.Result.OneSnapshot = hook.Status(s.status), s.oneSnapshot
	}
}

// isolation finds the choice of a level, in a statement or in a startup message.
var isolation = regexp.MustCompile(`(?i)(default_transaction_|characteristics\b[^;]*)?isolation\W+(?:level\W+|to\W+)?(?:(repeatable|serializable)|read|default)`)

// noteIsolation follows a statement that has succeeded, and may have chosen an isolation level.
func (s *txState) noteIsolation(call *seam.Call) {
	sql := call.Statement.SQL
	if !strings.Contains(sql, "isolation") && !strings.Contains(sql, "ISOLATION") {
		return
	}
	if info := stmtclass.Classify(sql); info.ControlsTx || info.Configures {
		s.read(sql)
		call.Result.OneSnapshot = s.oneSnapshot
	}
}

// read takes the levels that a text chooses.
func (s *txState) read(text string) {
	for _, found := range isolation.FindAllStringSubmatch(text, -1) {
		if one := found[2] != ""; found[1] == "" {
			s.oneSnapshot = one
		} else {
			s.byDefault = one
		}
	}
}
