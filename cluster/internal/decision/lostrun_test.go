package decision

import (
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"

	"github.com/anywriter/anywriter/internal/engine"
)

func TestLostRun(t *testing.T) {
	var (
		read   = Request{Kind: Read, Commit: CommitAtEnd, Progress: Sent}
		unsent = Request{Kind: Read, Commit: CommitAtEnd}
		lost   = Response{Failure: ConnectionLost}
		answer = func(severity, code string, conn ConnState) Response {
			return Response{Failure: ServerError, Conn: conn, Error: &pgconn.PgError{Severity: severity, Code: code}}
		}
	)
	for _, c := range []struct {
		name     string
		request  Request
		response Response
		want     bool
	}{
		{"a cut", read, lost, true},
		{"a termination", read, answer("FATAL", "57P01", ConnClosed), true},
		{"a fatal lack of memory", read, answer("FATAL", "53200", ConnClosed), true},
		{"a panic", read, answer("PANIC", "XX000", ConnClosed), true},
		{"a pooler's lost server", read, answer("FATAL", "08P01", ConnClosed), true},
		{"a cut between two statements", Request{Scope: InTx}, lost, true},
		{"a cut before the statement", unsent, lost, false},
		{"a cut before the first statement", Request{Scope: FirstInTx}, lost, false},
		{"a session that was ended while idle", read, answer("FATAL", "57P05", ConnClosed), false},
		{"a node that refuses", read, answer("ERROR", "57P03", ConnIdle), false},
		{"a conflict", read, answer("ERROR", "40001", ConnIdle), false},
		{"the caller's timeout", read, Response{Failure: ConnectionLost, ContextDone: true}, false},
		{"a bad argument", Request{Scope: InTx}, Response{Failure: ClientError, Conn: ConnInTx}, false},
	} {
		f := &Facts{Profile: new(engine.Profile), Request: c.request, Response: c.response}
		assert.Equal(t, c.want, LostRun(f, Decide(f).Reason), c.name)
	}
}
