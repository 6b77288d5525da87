package mask

import "github.com/anywriter/anywriter/simnode/explore/internal/record"

// Distances returns, for each number of a reference's commits from 0 on, about how many rows of an outcome differ
// from those after so many commits. It takes about as long as one Compare, and overlooks which rows share an ID
// and how hidden amounts have changed.
func (m *Masks) Distances(run Outcome, reference *record.Run) []int {
	surplus, distance := map[string]int{}, 0
	count := func(o Outcome, sign int) {
		o.Commits, o.Results = []record.Commit{}, nil
		for _, l := range m.lines(o, false) {
			text := l.text(nil)
			before, after := surplus[text], surplus[text]+sign*l.row.Count
			surplus[text] = after
			distance += max(after, -after) - max(before, -before)
		}
	}
	count(run, 1)
	distances := []int{distance}
	for _, commit := range reference.Commits {
		count(Outcome{Began: reference.Began, Rows: commit.Rows}, -1)
		distances = append(distances, distance)
	}
	return distances
}
