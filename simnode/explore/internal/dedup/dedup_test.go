package dedup

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// A retry that finds the first write skips the rest, wherever the fault was. One transaction fixes all of it.
func TestLostWritesOfARetriedRequestAreOneAnomaly(t *testing.T) {
	for name, test := range map[string]struct {
		copy   record.Copy
		merged bool
	}{
		"a retried request":       {record.Copy{Route: "POST /orders", ResultIgnored: true}, true},
		"a request without retry": {record.Copy{Route: "POST /orders"}, false},
		"no recorded request":     {record.Copy{ResultIgnored: true}, false},
	} {
		t.Run(name, func(t *testing.T) {
			failingAt := func(shape uint32) *record.Run {
				run := &record.Run{Copies: []record.Copy{test.copy}, Statements: make([]record.Statement, 2)}
				run.Statements[0].Shape, run.Statements[0].Tag = 1, "INSERT 0 1"
				run.Statements[1].Shape, run.Statements[1].Fault = shape, record.NoFault+1
				return run
			}
			var set Set
			lost := oracle.Verdict{Kind: report.LostWrite, Reference: &record.Run{}}
			set.Add(failingAt(2), lost)
			lost.Difference = mask.Difference{Results: []int{1}}
			require.Equal(t, test.merged, set.Contains(failingAt(3), lost))
		})
	}
}

func TestALaterRunAddsToTheDamageOfHalfDoneWork(t *testing.T) {
	var s Set
	a := s.Add(raceOfTwoRoutes(), oracle.Verdict{Kind: report.HalfDone, Damage: []string{"stock"}})
	require.True(t, s.Contains(raceOfTwoRoutes(), oracle.Verdict{Kind: report.HalfDone, Damage: []string{"carts"}}))
	require.Equal(t, []string{"carts", "stock"}, a.damage)
}
