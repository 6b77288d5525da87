package index

import "bytes"

// PostgreSQL compresses a value by pglz or LZ4. Both write literal bytes, and matches that refer to
// earlier bytes. Which matches they find depends on the server's platform and libraries, so this file
// only computes sizes that no compressor of the format can beat.

// lzFormat has the least costs of a format, in units of which a byte has unitsPerByte.
type lzFormat struct {
	unitsPerByte int
	literalCost  int
	// matches has the forms of a match, the longest last.
	matches     []matchForm
	windowBytes int
}

type matchForm struct{ cost, maxBytes int }

// maxCompressionRatio is that of LZ4, whose matches cost one more byte for every 255. That of pglz is lower.
const maxCompressionRatio = 255

var (
	// pglz has a control bit for each literal, and for each match of two or three bytes.
	pglz = lzFormat{unitsPerByte: 8, literalCost: 9, matches: []matchForm{{17, 17}, {25, 273}}, windowBytes: 4096}
	// lz4 has a token and two bytes of offset for each match, whose length has no limit.
	lz4 = lzFormat{unitsPerByte: 1, literalCost: 1, matches: []matchForm{{3, 1 << 30}}, windowBytes: 65536}
)

// leastSize returns a lower bound of the compressed size of data. ok is false if that exceeds limitBytes.
func (f *lzFormat) leastSize(data []byte, limitBytes int) (sizeBytes int, ok bool) {
	if len(data)/maxCompressionRatio > limitBytes {
		return 0, false
	}
	// covered has, for each cost, the longest prefix that it can encode. No shorter prefix does better
	// later, because the rest of a match is a match too.
	covered := make([]int, limitBytes*f.unitsPerByte+1)
	extend := func(cost, end int) {
		if cost < len(covered) {
			covered[cost] = max(covered[cost], end)
		}
	}
	at := -1
	for cost := range covered {
		if covered[cost] <= at {
			continue
		}
		at = covered[cost]
		if at == len(data) {
			return cost / f.unitsPerByte, true
		}
		extend(cost+f.literalCost, at+1)
		length := f.longestMatch(data, at)
		for _, form := range f.matches {
			extend(cost+form.cost, at+min(length, form.maxBytes))
		}
	}
	return 0, false
}

// longestMatch returns how many bytes from data[at] on repeat those of an earlier position in the window.
// It counts two bytes as a match even if the format doesn't: they may be the rest of a longer one.
func (f *lzFormat) longestMatch(data []byte, at int) (length int) {
	most := min(len(data)-at, f.matches[len(f.matches)-1].maxBytes)
	for from := max(0, at-f.windowBytes); length < most; from++ {
		found := bytes.Index(data[from:at+length], data[at:at+length+1])
		if found < 0 {
			break
		}
		from += found
		for length < most && data[from+length] == data[at+length] {
			length++
		}
	}
	return length
}

// leastSizeContaining returns a lower bound of the size of any value that contains some strings, whether or
// not it is compressed. It stops counting above limitBytes.
//
// The bound is the number of different runs of three bytes. The first occurrence of a run can't lie
// within a match. So it ends in a literal, or in the first two bytes of a match, which costs at least two.
func leastSizeContaining(parts []string, limitBytes int) int {
	const runBytes = 3
	runs := map[string]bool{}
	for _, part := range parts {
		for i := 0; i+runBytes <= len(part) && len(runs) <= limitBytes; i++ {
			runs[part[i:i+runBytes]] = true
		}
	}
	return len(runs)
}
