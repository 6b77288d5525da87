package verify

import (
	"database/sql"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/sqltest/check"
	"github.com/anywriter/anywriter/sqltest/history"
)

// completeRun returns the facts of a run on two writers that has found nothing wrong.
func completeRun() *facts {
	return &facts{
		schema: "s", violations: map[string][]string{}, skipped: map[string]string{},
		nodes:   []status.Node{{Addr: "a", Engine: "simnode", State: "Up"}, {Addr: "b", Engine: "simnode", State: "Up"}},
		reached: map[string]bool{"a": true, "b": true}, compared: map[string]bool{"a": true, "b": true},
		causal: true, severalWriters: true, reads: 8, contestedKeys: 3,
		races: raceFacts{foreignKeys: 12, plainTxs: 24},
		histories: [][]history.Op{
			{{Kind: history.Transfer, Outcome: history.OK, Attempts: 2}, {Kind: history.Total, Outcome: history.OK}},
			{{Kind: history.Insert, Outcome: history.OK}, {Kind: history.Insert, Outcome: history.Unknown}},
		},
		operations: map[string]int{"a": 3, "b": 1},
		cuts:       Cuts{Total: 3, Commits: 2},
		fence:      Fence{Mode: "table", Resolved: 2},
	}
}

func violated(invariant check.Invariant) func(*facts) {
	return func(f *facts) {
		_ = f.addVerdict("b", &check.Verdict{Violations: []check.Violation{{Invariant: invariant, Detail: "detail"}}}, nil)
	}
}

func TestJudge(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*facts)
		run    Result
		// promises has the first letter of each promise's result.
		promises string
	}{
		"complete":                 {func(*facts) {}, Held, "hhhhhhhhh"},
		"lost":                     {violated(check.Lost), Broken, "bhhhhhhhh"},
		"counter lost":             {func(f *facts) { _ = f.addVerdict("a", nil, sql.ErrNoRows) }, Broken, "bhhhhhhhh"},
		"double":                   {violated(check.Double), Broken, "hbhhhhhhh"},
		"ghost":                    {violated(check.Ghost), Broken, "hhbhhhhhh"},
		"torn read":                {violated(check.TornRead), Broken, "hhhbhhhhh"},
		"stale read without token": {violated(check.StaleRead), Held, "hhhhhhhhh"},
		"broken and incomplete":    {func(f *facts) { violated(check.Lost)(f); f.err = errNoWriter }, Broken, "bhhhhhhhh"},
		"stopped early":            {func(f *facts) { f.err = errNoWriter }, Unjudged, "hhhhhhhhh"},
		"nothing ran":              {func(f *facts) { *f = facts{fence: Fence{Mode: "off"}} }, Unjudged, "uuuuuusuu"},
		"nothing compared":         {func(f *facts) { f.compared = nil }, Unjudged, "uuuuuhuhh"},
		"a workload only read":     {func(f *facts) { f.histories[0] = f.histories[0][1:] }, Unjudged, "uuuuhhhhh"},
		"no commit cut":            {func(f *facts) { f.cuts.Commits = 0 }, Unjudged, "uuuuhhhhh"},
		"node never reached":       {func(f *facts) { delete(f.reached, "b") }, Unjudged, "hhhhhhhhh"},
		"second name of a node":    {func(f *facts) { delete(f.reached, "b"); f.nodes[1].Stats.SameAs = "a" }, Held, "hhhhhhhhh"},
		"node down at the end":     {func(f *facts) { delete(f.compared, "b") }, Held, "hhhhhhhhh"},
		"schema left":              {func(f *facts) { f.dropErr = errNoWriter }, Unjudged, "hhhhhhhhh"},
		"one writer":               {func(f *facts) { f.severalWriters, f.contestedKeys = false, 0 }, Held, "hhhhhshhh"},
		"no key contested":         {func(f *facts) { f.contestedKeys = 0 }, Unjudged, "hhhhhuhhh"},
		"mesh":                     {func(f *facts) { f.causal, f.fence = false, Fence{Mode: "auto"} }, Held, "hhhhhsshh"},
		"fence never asked":        {func(f *facts) { f.fence.Resolved = 0 }, Unjudged, "hhhhhhuhh"},
		"fence gave up":            {func(f *facts) { f.fence.Unresolved = 1 }, Unjudged, "hhhhhhuhh"},
		"fence gave up in a fault": {func(f *facts) { f.fence.Unresolved, f.nodeFailed = 1, true }, Held, "hhhhhhhhh"},
		"orphan":                   {func(f *facts) { f.races.orphans = 1 }, Broken, "hhhhhhhbh"},
		"no foreign keys":          {func(f *facts) { f.skipped[foreignKey], f.races.foreignKeys = "refused", 0 }, Held, "hhhhhhhsh"},
		"conflict":                 {func(f *facts) { f.races.conflicts = 1 }, Held, "hhhhhhhhw"},
		"too few races":            {func(f *facts) { f.races = raceFacts{foreignKeys: 11, plainTxs: 22} }, Unjudged, "hhhhhhhuu"},
	} {
		f := completeRun()
		c.change(f)
		r, promises := judge(f), ""
		for _, p := range r.Promises {
			promises += string(p.Result[:1])
		}
		require.Equal(t, c.run, r.Result, name)
		require.Equal(t, c.promises, promises, name)
	}
}

func TestReportText(t *testing.T) {
	f := completeRun()
	violated(check.Double)(f)
	f.compared["b"], f.nodes[1].State, f.nodes[1].Note = false, "Down", "refused"
	f.err = errors.New("anywriter: a server's \x1b[2J")
	f.profile.Name, f.races.conflicts = "citus", 5
	require.Equal(t, `held     An acknowledged write is committed           2 acknowledged
BROKEN   No write is applied twice                    b: detail
held     A failed write has no effect                 0 failed, 1 retries
held     Transactions are atomic and isolated         1 transfers
held     Each node's writes can be read on all nodes  8 reads
held     Two nodes can't commit the same key          3 keys
held     The commit fence resolves lost commits       2 resolved, 0 not
held     A foreign key allows no orphan               12 races
warning  Plain transactions wait for each other       5 of 24 have failed with a conflict

NODE  ENGINE   ROLE     STATE  OPERATIONS  SHARE  ROWS
a     simnode  Unknown  Up     3           75 %   compared
b     simnode  Unknown  Down   1           25 %   not compared

3 connections were cut, 2 of them during a commit.
b: refused
NOTE: verify has distributed no table, so it hasn't checked transactions that span Citus's workers
ADVICE: Run transactions that may change the same rows with RunTx or Retry, which repeat them after a conflict.
PROBLEM: a server's  [2J
A promise is broken.
`, judge(f).String())
}

func TestReportOfARunThatHasCheckedNothing(t *testing.T) {
	f := &facts{
		err:   errors.New("anywriter: no node available\n  a: connection refused"),
		nodes: []status.Node{{Addr: "a", Note: "connection refused"}, {Addr: "b", Note: "takes no writes"}},
		fence: Fence{Mode: "off"},
	}
	require.Equal(t, `PROBLEM: no node available; a: connection refused
b: takes no writes
Nothing was checked, so there is no verdict. If the nodes can't be reached, run "anywriter doctor" with the same DSN.
`, judge(f).String())
	f.err, f.nodes = errInterrupted, nil
	require.Equal(t, "PROBLEM: the run was interrupted\nNothing was checked, so there is no verdict.\n", judge(f).String())
}
