package eval

// Found is the rows of FROM that meet WHERE, for a command that changes them afterwards.
type Found struct {
	Count int
	rows  savedRows
}

// FindAll reads the query's rows to their end.
func (q *Query) FindAll(f *Frame) (*Found, error) {
	found := &Found{}
	_, err := q.source.each(f, func() (bool, error) {
		found.Count++
		return true, f.keep(&f.held, found.rows.save(f))
	})
	return found, err
}

// Show makes the frame of FindAll show row n again.
func (found *Found) Show(f *Frame, n int) { found.rows.restore(f, n) }
