package explain

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

func TestNoAdviceOnDSQLNeedsWhatItLacks(t *testing.T) {
	lost := record.Statement{Role: record.Commits, At: record.Point{Copy: 1}, Fault: record.CutAfter, Committed: true}
	runs := []*record.Run{{}, {Recovery: &record.Recovery{}}, {Statements: []record.Statement{lost}}}
	kinds := []report.Kind{report.WrittenTwice, report.NotSerial, report.NotRetried, report.LostWrite, report.WrongAfterError, report.HalfDone}
	for kind := range adviceByKind {
		kinds = append(kinds, kind)
	}
	for _, run := range runs {
		for _, kind := range kinds {
			a := anomaly{Kind: kind, Statement: &lost, run: run}
			require.NotRegexp(t, `SERIALIZABLE|REPEATABLE READ|advisory|LOCK TABLE|(?i:savepoint)|SKIP LOCKED|40P01`, a.onDSQL(a.advice()).fix, kind)
		}
	}
}
