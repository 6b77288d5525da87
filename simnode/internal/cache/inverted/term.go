package inverted

import (
	"crypto/sha256"
	"sort"
	"strings"
)

// TermSize is the length of a term in bytes. The first byte is the number of the index's key,
// from 1.
const TermSize = 16

// unknown is the term of a row whose keys couldn't be computed. Every search finds it.
const unknown = "\x00unknown terms.."

// Has reports whether a result of Terms has a term.
func Has(terms, term string) bool {
	_, found := sort.Find(len(terms)/TermSize, func(i int) int { return strings.Compare(term, terms[i*TermSize:][:TermSize]) })
	return found
}

// key makes the terms of one key of an index.
type key byte

// plain keeps the beginning of s, so that neighbouring terms can be searched together.
func (k key) plain(s string) string {
	term := [TermSize]byte{byte(k)}
	copy(term[1:], s)
	return string(term[:])
}

// empty is the term of a value without elements.
func (k key) empty() string { return k.plain("\xffempty") }

func (k key) hashed(b []byte) string {
	sum := sha256.Sum256(b)
	sum[0] = byte(k)
	return string(sum[:TermSize])
}
