package oracle

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/explore/internal/calls"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// withoutCompensations returns the rows of a run without the calls that need no counterpart in a
// reference.
func withoutCompensations(_, _ *record.Run, rows record.Delta) record.Delta { return rows }

// withoutCompensations returns the rows of a run without the calls that need no counterpart in a
// reference.
func (o *Oracle) withoutCompensations(run, ref *record.Run, rows record.Delta) record.Delta {
	return withoutCompensations(run, ref, rows)
}

// repeatsCall reports whether a run has called an endpoint of a stub more often than its reference.
func repeatsCall(run *record.Run, v Verdict) bool {
	got, want := countByEndpoint(callsOf(run)), countByEndpoint(callsOf(v.Reference))
	return slices.ContainsFunc(v.Difference.Extra, func(row record.Row) bool {
		return row.Table.Name == record.CallTable && want[calls.Endpoint(row)] > 0 && got[calls.Endpoint(row)] > want[calls.Endpoint(row)]
	})
}

// call is a call of a stub in a run.
type call struct {
	record.Commit
	row      record.Row
	endpoint string
}

func callsOf(run *record.Run) (list []call) {
	if run == nil {
		return nil
	}
	for _, commit := range run.Commits {
		for _, row := range commit.Rows {
			if row.Table.Name == record.CallTable && row.Count > 0 {
				list = append(list, call{commit, row, calls.Endpoint(row)})
			}
			break // a call is a commit of its own
		}
	}
	return list
}

func countByEndpoint(list []call) map[string]int {
	counts := map[string]int{}
	for _, c := range list {
		counts[c.endpoint]++
	}
	return counts
}
