package oracle

import "github.com/anywriter/anywriter/simnode/explore/internal/record"

// withoutCompensations returns the rows of a run without the calls that need no counterpart in a
// reference.
func withoutCompensations(_, _ *record.Run, rows record.Delta) record.Delta { return rows }
