package exchange

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/decision"
)

func TestRequestFacts(t *testing.T) {
	for _, c := range []struct {
		sql    string
		scope  decision.Scope
		kind   decision.Kind
		commit decision.CommitPoint
	}{
		{"insert into t values (1)", decision.Autocommit, decision.Write, decision.CommitAtEnd},
		{"insert into t values (1)", decision.FirstInTx, decision.Write, decision.CommitLater},
		{"insert into t values (1)", decision.InTx, decision.Write, decision.CommitLater},
		{"savepoint a", decision.InTx, decision.SessionCommand, decision.CommitLater},
		{"commit", decision.InTx, decision.Write, decision.CommitOnly},
		{"prepare transaction 'a'", decision.InTx, decision.Write, decision.CommitOnly},
		{"commit prepared 'a'", decision.Autocommit, decision.Write, decision.CommitOnly},
		{"call p()", decision.Autocommit, decision.Utility, decision.CommitInside},
		{"call p()", decision.InTx, decision.Utility, decision.CommitLater},
		{"vacuum", decision.Autocommit, decision.Maintenance, decision.CommitInside},
		{"copy t from 'file'", decision.Autocommit, decision.Copy, decision.CommitAtEnd},
		{"delete from a; delete from b", decision.Autocommit, decision.Script, decision.CommitAtEnd},
		{"delete from a; commit; delete from b", decision.InTx, decision.Script, decision.CommitInside},
	} {
		x := Exchange{SQL: c.sql, Tx: Tx{Scope: c.scope}}
		x.Class()
		facts := x.RequestFacts()
		require.Equal(t, c.kind, facts.Kind, c.sql)
		require.Equal(t, c.commit, facts.Commit, c.sql)
		require.Equal(t, decision.Unsent, facts.Progress, c.sql)

		x.Result.Sent = true
		require.Equal(t, decision.Sent, x.RequestFacts().Progress, c.sql)
	}
}
