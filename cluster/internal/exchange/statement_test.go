package exchange

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/outcome"
)

// What the wire saw decides: every combination of scope and progress.
func TestRecord(t *testing.T) {
	cases := []struct {
		name      string
		statement Statement
		want      outcome.Outcome
	}{
		{"autocommit, not sent", Statement{}, outcome.NotSent},
		{"autocommit, sent", Statement{Sent: true}, outcome.CommitSent},
		{"first of a transaction, not sent", Statement{InTx: true, First: true}, outcome.NotSent},
		{"first of a transaction, sent", Statement{InTx: true, First: true, Sent: true}, outcome.DefinitelyAborted},
		{"later in a transaction, not sent", Statement{InTx: true}, outcome.DefinitelyAborted},
		{"later in a transaction, sent", Statement{InTx: true, Sent: true}, outcome.DefinitelyAborted},
		{"commit, not sent", Statement{InTx: true, Commit: true}, outcome.DefinitelyAborted},
		{"commit, sent", Statement{InTx: true, Commit: true, Sent: true}, outcome.CommitSent},
	}
	for _, c := range cases {
		require.Equal(t, c.want, c.statement.Record().Outcome(), c.name)
	}
	written := Statement{SQL: "x", Sent: true, InTx: true}
	written.Info.ControlsTx = true
	require.Equal(t, outcome.DefinitelyAborted, written.Record().Outcome(), "a SAVEPOINT")
	written.Info.EndsTx = true
	require.Equal(t, outcome.CommitSent, written.Record().Outcome(), "a COMMIT written by hand")
}
