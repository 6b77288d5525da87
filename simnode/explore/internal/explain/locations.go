package explain

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// locate returns the file and line of each statement, or "" where that is unknown. The format of
// Statement.Location is described at callsite.Find.
func locate(statements []record.Statement) []string {
	stacks := ownStacks(statements)
	type use struct {
		shape uint32
		stack string
	}
	uses := map[use][]string{}
	for i, stack := range stacks {
		uses[use{statements[i].Shape, stack}] = strings.Split(stack, "\t")
	}
	locations := make([]string, len(statements))
	for i, stack := range stacks {
		// A line that sends different statements for different callers is a helper. Name its caller.
		frames, depth := uses[use{statements[i].Shape, stack}], 0
		for other, otherFrames := range uses {
			if other.shape != statements[i].Shape && other.stack != stack {
				depth = max(depth, commonPrefix(frames, otherFrames))
			}
		}
		locations[i] = frames[min(depth, len(frames)-1)]
	}
	return locations
}

// ownStacks picks the stack of each statement from those of all goroutines that were waiting for the
// database. In a service, the other goroutines are the requests of other copies. A statement gets ""
// if its stack remains ambiguous.
func ownStacks(statements []record.Statement) []string {
	stacks, byShape := make([]string, len(statements)), map[uint32][]string{}
	for progress := true; progress; {
		progress = false
		for i, st := range slices.Backward(statements) {
			if stacks[i] != "" || st.Location == "" {
				continue
			}
			candidates := strings.Split(st.Location, "\n")
			known := slices.DeleteFunc(slices.Clone(candidates), func(stack string) bool { return !slices.Contains(byShape[st.Shape], stack) })
			if len(known) > 0 {
				candidates = known
			}
			for _, j := range pending(statements, i) {
				if at := slices.Index(candidates, stacks[j]); at >= 0 && len(candidates) > 1 {
					candidates = slices.Delete(candidates, at, at+1)
				}
			}
			if candidates = slices.Compact(candidates); len(candidates) == 1 && candidates[0] != "" {
				stacks[i], progress = candidates[0], true
				byShape[st.Shape] = append(byShape[st.Shape], stacks[i])
			}
		}
	}
	return stacks
}

// pending returns the index of the statement at which each other copy stands while statement i is
// sent: its previous statement if that has waited for a lock, and otherwise its next statement.
func pending(statements []record.Statement, i int) (indexes []int) {
	var previous, next [record.MaxCopies + 1]int // an index plus one, or 0
	for j, st := range statements {
		if j < i {
			previous[st.At.Copy] = j + 1
		} else if next[st.At.Copy] == 0 {
			next[st.At.Copy] = j + 1
		}
	}
	for number, j := range previous {
		switch {
		case number == statements[i].At.Copy:
		case j > 0 && statements[j-1].Waited:
			indexes = append(indexes, j-1)
		case next[number] > 0:
			indexes = append(indexes, next[number]-1)
		}
	}
	return indexes
}
