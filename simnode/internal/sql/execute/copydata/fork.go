package copydata

import "io"

// Buffered gives the number of bytes that the reader has received and not read yet.
func (r *Reader) Buffered() int { return len(r.buf) - r.pos }

// Fork gives a reader of those bytes, for another goroutine. It fails where it would need more.
// Next of r must not be called while the fork is in use.
func (r *Reader) Fork() *Reader {
	fork := *r
	fork.fields, fork.source = nil, func() ([]byte, error) { return nil, io.ErrNoProgress }
	return &fork
}

// Place is where a reader stands after a row.
type Place struct {
	pos, line int
	text      []byte
	marked    bool
}

// Place gives the present place.
func (r *Reader) Place() Place { return Place{r.pos, r.line, r.text, r.marked} }

// SkipTo goes to a place of a fork that was made after the first row.
func (r *Reader) SkipTo(p Place) { r.pos, r.line, r.text, r.marked = p.pos, p.line, p.text, p.marked }
