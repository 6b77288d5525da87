package plural

import "strconv"

// Count returns a count with a noun whose plural ends in s, such as "1 row" or "2 rows".
func Count(n int, noun string) string { return CountAs(n, noun, noun+"s") }

// CountAs is Count for any noun, such as "1 match" or "2 matches".
func CountAs(n int, one, several string) string {
	if n == 1 {
		return "1 " + one
	}
	return strconv.Itoa(n) + " " + several
}
