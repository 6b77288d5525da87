package meshrecord

import "slices"

// Unmatched returns the names that have no counterpart in otherEnds: feeds without a slot, or slots without a feed.
// Several servers may have slots of one name, so each element of otherEnds matches only one name.
func Unmatched(names, otherEnds []string) []string {
	names = slices.Clone(names)
	for _, end := range otherEnds {
		if i := slices.Index(names, end); i >= 0 {
			names = slices.Delete(names, i, i+1)
		}
	}
	return names
}
