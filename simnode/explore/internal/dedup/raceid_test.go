package dedup

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/hook"
)

// changeOf sets the only value of a table.
func changeOf(table, before, after string) record.Delta {
	t := &hook.Table{Name: table, Columns: []hook.Column{{Name: "id", Key: true}, {Name: "n"}}}
	return record.Changed([]hook.Change{{Table: t, Old: []hook.Value{{Text: "1"}, {Text: before}}, New: []hook.Value{{Text: "1"}, {Text: after}}}})
}

// raceOfTwoRoutes has a copy that reads stock, is interrupted, and then writes stock and carts.
func raceOfTwoRoutes() *record.Run {
	run := &record.Run{
		Copies: []record.Copy{{Route: "POST /a"}, {Route: "POST /b"}},
		Steps:  []record.Step{{Copy: 1}, {Copy: 2, Switch: true}, {Copy: 1}},
	}
	send := func(number int, sql string, rows record.Delta) {
		st := record.Statement{Text: record.ReadText(sql), At: record.Point{Copy: number}, SQL: sql, Tag: "SELECT 1", Committed: true}
		if strings.HasPrefix(sql, "update") {
			st.Tag = "UPDATE 1"
			run.Commits = append(run.Commits, record.Commit{Copy: number, Rows: rows, Statements: len(run.Statements) + 1})
		}
		run.Statements = append(run.Statements, st)
	}
	send(1, "select n from stock", nil)
	send(2, "select n from carts", nil)
	send(2, "update stock set n = 5", changeOf("stock", "1", "5"))
	send(1, "update carts set n = 3", changeOf("carts", "1", "3"))
	send(1, "update stock set n = 2", changeOf("stock", "5", "2"))
	return run
}

// Which serial order is nearest, and so the kind, may depend on a time that differs by a second.
func TestARacesIDOfVersion3DependsOnlyOnItsRun(t *testing.T) {
	run := raceOfTwoRoutes()
	for _, kind := range []report.Kind{report.LostUpdate, report.WriteSkew, report.Duplicate, report.NotSerial} {
		for _, differing := range []record.Delta{changeOf("stock", "6", "2"), changeOf("carts", "4", "3"), nil} {
			difference := mask.New(nil, nil).Compare(mask.Outcome{Rows: differing}, mask.Outcome{})
			a := new(Set).Identify(run, oracle.Verdict{Kind: kind, Reference: &record.Run{}, Difference: difference})
			require.Equal(t, "v3 race: POST /a and POST /b: stock", a.olderIDs(cause{})[0], "%s in %v", kind, difference.Names())
		}
	}
}

func TestARaceBeforeACommitIsNamedAfterItsWrite(t *testing.T) {
	run := raceOfTwoRoutes()
	run.Statements = []record.Statement{run.Statements[0], run.Statements[4], run.Statements[1], run.Statements[2]}
	require.Equal(t, "stock", racedTable(run))
}

// A stored baseline must survive a change of the server's messages.
func TestAnIDHasNoMessageOfTheServer(t *testing.T) {
	idAfter := func(kind report.Kind, message string) string {
		run := raceOfTwoRoutes()
		last := &run.Statements[len(run.Statements)-1]
		last.Code, last.Message = "40001", message
		anomaly := new(Set).Identify(run, oracle.Verdict{Kind: kind, Reference: &record.Run{}})
		return Effect{Anomaly: anomaly, Finding: &report.Finding{Kind: kind}}.id()
	}
	const conflict = "could not serialize access due to concurrent update"
	for _, kind := range []report.Kind{report.LostUpdate, report.LostWrite, report.HalfDone, report.NotRetried} {
		require.Equal(t, idAfter(kind, conflict), idAfter(kind, conflict+": the commit has no majority"), kind)
	}
}
