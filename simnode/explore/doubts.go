package explore

import (
	"errors"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/explain"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
)

// doubts has the first suspect for each reason to withhold the verdict, with the names of all.
type doubts []suspect

func (ds doubts) index(d oracle.Doubt) int {
	return slices.IndexFunc(ds, func(s suspect) bool { return s.Doubt.Reason == d.Reason })
}

// has reports whether a doubt adds nothing to the recorded ones.
func (ds doubts) has(d oracle.Doubt) bool {
	i := ds.index(d)
	return i >= 0 && !slices.ContainsFunc(d.Names, func(name string) bool { return !slices.Contains(ds[i].Doubt.Names, name) })
}

func (ds *doubts) add(s suspect) {
	i := ds.index(s.Doubt)
	if i < 0 {
		*ds = append(*ds, s)
		return
	}
	d := &(*ds)[i].Doubt
	d.Names = slices.Compact(slices.Sorted(slices.Values(slices.Concat(d.Names, s.Doubt.Names))))
}

// checkDoubts returns an error if a difference can't be judged. Beside a finding, that is only a note.
func (e *exploration) checkDoubts() error {
	var reasons []string
	for _, s := range e.doubts {
		reasons = append(reasons, explain.Doubt(s.run, s.Verdict, e.ranges, e.Processes))
	}
	if reasons != nil && e.report.Finding == nil {
		return errors.New("no verdict: " + strings.Join(reasons, "\n"))
	}
	for _, reason := range reasons {
		e.addNote("One difference has no verdict: %s", reason)
	}
	return nil
}
