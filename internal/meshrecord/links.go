package meshrecord

import "slices"

// Unmatched returns those of some feeds that have no slot among otherEnds, or those of some slots that have no
// feed there. Several servers may have slots of one name, so each of otherEnds accounts for only one of names.
func Unmatched(names, otherEnds []string) []string {
	names = slices.Clone(names)
	for _, end := range otherEnds {
		if i := slices.Index(names, end); i >= 0 {
			names = slices.Delete(names, i, i+1)
		}
	}
	return names
}
