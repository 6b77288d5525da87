package textsearch

import "github.com/anywriter/anywriter/simnode/internal/base/sqlerr"

// PostgreSQL's limits of size. See "Limitations" in the chapter on full text search of its manual.
const (
	maxWordBytes = 2046
	// maxWordsBytes bounds all words of a vector with their positions, and all words of a query.
	maxWordsBytes = 1<<20 - 1
)

// Checked returns the vector, or 54000 if it is too large for PostgreSQL.
func (v *Vector) Checked() (*Vector, error) {
	for _, l := range v.Lexemes {
		if len(l.Word) > maxWordBytes {
			return nil, sqlerr.New("54000", "word is too long (%d bytes, max %d bytes)", len(l.Word), maxWordBytes)
		}
	}
	if size := v.wordsSize(); size > maxWordsBytes {
		return nil, sqlerr.New("54000", "string is too long for tsvector (%d bytes, max %d bytes)", size, maxWordsBytes)
	}
	return v, nil
}

// Checked returns the query that was read from a text, or 54000 if it is too large for PostgreSQL.
func (q *Query) Checked(text string) (*Query, error) {
	size := 0
	for pending := []*Node{q.Root}; len(pending) > 0; {
		n := pending[len(pending)-1]
		pending = pending[:len(pending)-1]
		switch {
		case n == nil:
		case n.Op != Word:
			pending = append(pending, n.Right, n.Left)
		case len(n.Word) > maxWordBytes:
			return nil, sqlerr.New("54000", "word is too long in tsquery: \"%s\"", text)
		case size >= maxWordsBytes: // the limit is on a word's offset
			return nil, sqlerr.New("54000", "value is too big in tsquery: \"%s\"", text)
		default:
			size += len(n.Word) + 1
		}
	}
	return q, nil
}
