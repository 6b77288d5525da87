package eval

import (
	"github.com/anywriter/anywriter/simnode/internal/base/stack"
)

// Found is the rows of FROM that meet WHERE, for a command that changes them afterwards.
type Found struct {
	Count int
	rows  stack.Of[keyedRow] // for each of them, one of every relation
}

// FindAll reads the query's rows to their end.
func (q *Query) FindAll(f *Frame) (*Found, error) {
	found := &Found{}
	_, err := q.source.each(f, func() (bool, error) {
		found.Count++
		var bytes int64
		for i := range f.Rows {
			bytes += f.shown(i).bytes()
			found.rows.Push(f.shown(i))
		}
		return true, f.keep(&f.held, bytes)
	})
	return found, err
}

// Show makes the frame of FindAll show row n again.
func (found *Found) Show(f *Frame, n int) {
	for i := range f.Rows {
		r := found.rows.At(n*len(f.Rows) + i)
		f.Keys[i], f.Rows[i] = r.key, r.row
	}
}
