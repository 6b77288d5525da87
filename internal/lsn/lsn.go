package lsn

import "fmt"

// Parse reads the text of a pg_lsn, such as 0/16B3748. It returns 0, which is no valid position, for
// any other text, and so for NULL.
func Parse(text string) uint64 {
	var high, low uint32
	if _, err := fmt.Sscanf(text, "%X/%X", &high, &low); err != nil {
		return 0
	}
	return uint64(high)<<32 | uint64(low)
}
